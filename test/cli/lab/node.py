"""Raft as a student might write it, for the lab to judge. --bug builds one mistake in."""

import argparse
import http.client
import json
import os
import random
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

parser = argparse.ArgumentParser()
for flag in ("id", "port", "peers", "dir", "bug"):
    parser.add_argument("--" + flag)
args = parser.parse_args()
PEERS = [url.split("//")[1] for url in args.peers.split(",")]
FILE = os.path.join(args.dir, args.id + ".json")
changed = threading.Condition(threading.Lock())


def call(peer, path, body):
    connection = http.client.HTTPConnection(peer, timeout=1)
    try:
        connection.request("POST", path, json.dumps(body))
        return json.load(connection.getresponse())
    except (OSError, ValueError, http.client.HTTPException):
        return None
    finally:
        connection.close()


def in_thread(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


class Node:
    def __init__(self):
        self.term, self.voted_for, self.log = 0, None, []
        if os.path.exists(FILE):
            with open(FILE) as file:
                self.term, self.voted_for, self.log = json.load(file)
        self.state, self.commit = "Follower", -1
        self.wait_anew()

    def save(self):
        with open(FILE + ".new", "w") as file:
            json.dump([self.term, self.voted_for, [] if args.bug == "forgets" else self.log], file)
        os.replace(FILE + ".new", FILE)

    def wait_anew(self):
        self.deadline = time.monotonic() + random.uniform(0.3, 0.6)

    def term_at(self, index):
        return self.log[index]["term"] if 0 <= index < len(self.log) else 0

    def last(self):
        return [self.term_at(len(self.log) - 1), len(self.log)]

    def see(self, term):
        if term > self.term:
            if self.state == "Leader":
                self.wait_anew()
            self.term, self.voted_for, self.state = term, None, "Follower"
            self.save()

    def keep_time(self):
        while True:
            time.sleep(0.02)
            with changed:
                if self.state == "Leader" or time.monotonic() < self.deadline:
                    continue
                self.term, self.voted_for, self.state = self.term + 1, args.id, "Candidate"
                self.save()
                self.wait_anew()
                print(f"[Node {args.id}] Timeout → Candidate (term {self.term})")
                for peer in PEERS:
                    in_thread(self.ask, peer, {"term": self.term, "from": args.id, "last": self.last()})

    def ask(self, peer, request):
        reply = call(peer, "/requestVote", request)
        with changed:
            if reply is None:
                return
            self.see(reply["term"])
            # Of three nodes, one other is enough.
            if reply["granted"] and self.state == "Candidate" and self.term == request["term"]:
                print(f"[Node {args.id}] Vote received from {reply['from']}")
                print(f"[Node {args.id}] Became Leader (term {self.term})")
                self.state = "Leader"
                for follower in PEERS:
                    in_thread(self.feed, follower, self.term, len(self.log))

    def feed(self, peer, term, first):
        while True:
            with changed:
                if self.term != term:
                    return
                end = len(self.log)
                request = {"term": term, "first": first, "before": self.term_at(first - 1)}
                request.update(entries=self.log[first:], commit=self.commit)
            reply = call(peer, "/appendEntries", request)
            with changed:
                self.see(reply["term"] if reply else 0)
                if reply and reply["success"]:
                    first = end
                    if self.term == term == self.term_at(end - 1) and end - 1 > self.commit:
                        self.commit = end - 1
                        changed.notify_all()
                elif args.bug == "no-catch-up":
                    first = end
                elif reply:
                    first = max(0, first - 1)
                changed.wait(0.08)

    def vote(self, request):
        self.see(request["term"])
        is_free = self.voted_for in (None, request["from"]) or args.bug == "double-vote"
        granted = request["term"] == self.term and is_free and request["last"] >= self.last()
        if granted:
            self.voted_for = request["from"]
            self.save()
            self.wait_anew()
        return 200, {"term": self.term, "granted": granted, "from": args.id}

    def append(self, request):
        self.see(request["term"])
        first, entries = request["first"], request["entries"]
        if request["term"] == self.term and self.state != "Leader":
            self.state = "Follower"
            self.wait_anew()
        if request["term"] < self.term or self.term_at(first - 1) != request["before"]:
            return 200, {"term": self.term, "success": False}
        for index, entry in enumerate(entries, first):
            if self.term_at(index) != entry["term"]:
                if args.bug == "hangs" and index == 2:
                    changed.acquire()
                self.log[index:] = [entry]
                self.save()
        self.commit = max(self.commit, min(request["commit"], first + len(entries) - 1))
        return 200, {"term": self.term, "success": True}

    def command(self, request):
        if self.state != "Leader":
            return 403, {"error": "Not leader"}
        index, term = len(self.log), self.term
        self.log.append({"term": term, "cmd": request["cmd"]})
        self.save()
        changed.notify_all()
        changed.wait_for(lambda: self.commit >= index, 1)
        if args.bug == "no-majority" and self.term == term:
            self.commit = max(self.commit, index)
        if self.commit >= index and self.term_at(index) == term:
            return 200, {"ok": True}
        return 503, {"error": "No majority"}

    def status(self, _):
        return 200, {"state": self.state, "term": self.term, "log": self.log, "commitIndex": self.commit}


node = Node()
ROUTES = {"/status": node.status, "/command": node.command, "/requestVote": node.vote, "/appendEntries": node.append}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers.get("content-length", 0))) or "null")
        with changed:
            status, reply = ROUTES[self.path](request)
            body = json.dumps(reply).encode()
        self.send_response(status)
        self.send_header("content-length", len(body))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST


server = ThreadingHTTPServer(("127.0.0.1", int(args.port)), Handler)
in_thread(node.keep_time)
server.serve_forever()
