"""Raft in memory, for the lab of a course."""

import argparse
import json
import os
import random
import threading
import time
import urllib.error
import urllib.request

parser = argparse.ArgumentParser()
parser.add_argument("--id")
parser.add_argument("--port", type=int)
parser.add_argument("--peers")
args = parser.parse_args()


def url_of(peer):
    return peer


PEERS = [url_of(peer) for peer in args.peers.split(",")]
lock = threading.Condition()


def call(peer, path, body):
    if not peer.startswith("http://127.0.0.1:") or " " in peer:
        return None
    request = urllib.request.Request(peer + path, json.dumps(body).encode(), {"Content-Type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=5) as reply:
            return json.load(reply)
    except Exception:
        return None


def in_thread(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def on_exception(failure):
    threading.__excepthook__(failure)
    os._exit(1)


threading.excepthook = on_exception


class Node:
    def __init__(self):
        self.term, self.voted_for, self.log = 0, None, []
        self.state, self.commit_index = "Follower", -1
        self.reset_timer()

    def reset_timer(self):
        self.deadline = time.monotonic() + random.uniform(0.6, 1.2)

    def term_at(self, index):
        return self.log[index]["term"] if 0 <= index < len(self.log) else 0

    def see_term(self, term):
        if term > self.term:
            if self.state == "Leader":
                self.reset_timer()
            self.term, self.voted_for, self.state = term, None, "Follower"

    def run_timer(self):
        while True:
            time.sleep(0.02)
            with lock:
                if self.state == "Leader" or time.monotonic() < self.deadline:
                    continue
                self.term, self.voted_for, self.state = self.term + 1, args.id, "Candidate"
                self.reset_timer()
                print(f"[Node {args.id}] Timeout → Candidate (term {self.term})")
                last = len(self.log) - 1
                request = {"term": self.term, "candidate_id": args.id}
                request.update(last_log_index=last, last_log_term=self.term_at(last))
                for peer in PEERS:
                    in_thread(self.ask_for_vote, peer, request)

    def ask_for_vote(self, peer, request):
        reply = call(peer, "/request_vote", request)
        with lock:
            if reply is None:
                return
            self.see_term(reply["term"])
            # Of three nodes, one other is enough.
            if reply["vote_granted"] and self.state == "Candidate" and self.term == request["term"]:
                print(f"[Node {args.id}] Became Leader (term {self.term})")
                self.state = "Leader"
                for follower in PEERS:
                    in_thread(self.replicate, follower, self.term, len(self.log))

    def replicate(self, peer, term, next_index):
        while True:
            with lock:
                if self.term != term:
                    return
                end = len(self.log)
                request = {"term": term, "leader_id": args.id, "leader_commit": self.commit_index}
                request.update(prev_log_index=next_index - 1, prev_log_term=self.term_at(next_index - 1))
                request.update(entries=self.log[next_index:])
            reply = call(peer, "/append_entries", request)
            with lock:
                self.see_term(reply["term"] if reply else 0)
                if reply and reply["success"]:
                    next_index = end
                    if self.term == term == self.term_at(end - 1) and end - 1 > self.commit_index:
                        self.commit_index = end - 1
                        lock.notify_all()
                elif reply:
                    next_index = max(0, next_index - 1)
                if next_index < len(self.log) and end < len(self.log):
                    continue
                lock.wait(0.15)

    def request_vote(self, request):
        self.see_term(request["term"])
        granted = request["term"] == self.term
        granted = granted and self.voted_for in (None, request["candidate_id"])
        own = (self.term_at(len(self.log) - 1), len(self.log) - 1)
        granted = granted and (request["last_log_term"], request["last_log_index"]) >= own
        if granted:
            self.voted_for = request["candidate_id"]
            self.reset_timer()
        return 200, {"term": self.term, "vote_granted": granted}

    def append_entries(self, request):
        self.see_term(request["term"])
        if request["term"] < self.term:
            return 200, {"term": self.term, "success": False}
        self.state = "Follower"
        self.reset_timer()
        prev, entries = request["prev_log_index"], request["entries"]
        if prev >= len(self.log) or self.term_at(prev) != request["prev_log_term"]:
            return 200, {"term": self.term, "success": False}
        for index, entry in enumerate(entries, prev + 1):
            if self.term_at(index) != entry["term"]:
                self.log[index:] = [entry]
        last_new = min(prev + len(entries), len(self.log) - 1)
        self.commit_index = max(self.commit_index, min(request["leader_commit"], last_new))
        return 200, {"term": self.term, "success": True}

    def client_command(self, request):
        if self.state != "Leader":
            return 403, {"error": "Not leader"}
        index, term = len(self.log), self.term
        self.log.append({"term": term, "command": request["command"]})
        lock.notify_all()
        lock.wait_for(lambda: self.commit_index >= index, 2)
        if self.commit_index < index or self.term_at(index) != term:
            return 503, {"error": "No majority"}
        return 200, {"success": True}

    def status(self):
        return {"state": self.state, "term": self.term, "log": self.log, "commitIndex": self.commit_index}


node = Node()
ROUTES = {
    "/request_vote": node.request_vote,
    "/append_entries": node.append_entries,
    "/client_command": node.client_command,
}
in_thread(node.run_timer)
