import { BROKEN_RULES, ONE_ENTRY_PER_CALL } from "./broken-rules.ts";
import type { Edit, Student } from "./programs.ts";
import { PRE_VOTE } from "./selections.ts";

/** Correct variants of the program with WHOLE_PAPER, which the lab must imitate when it plays their peers. */

export interface Dialect {
  readonly edits: readonly Edit[];
  readonly status?: Student["status"];
  /** The rules that do not apply to the program, or that it gives the lab no way to see. */
  readonly skipped?: readonly string[];
  /** Default: 9-12. */
  readonly scenarios?: string;
}

const START = "in_thread(node.run_timer)";

/** The leader appends a no-op, and then sets nextIndex. */
export const NO_OP: Edit = [
  "self.match_index.clear()",
  'self.match_index.clear()\n                self.log.append({"term": self.term})\n                self.save()',
];

/** The node exits on an entry that no copy of it would send: a write at the start of a term. */
const NEEDS_NO_OP: Edit = [
  "self.log[index:] = [entry]\n",
  'self.log[index:] = [entry]\n                if "cmd" in entry and self.term_at(index - 1) != entry["term"]:\n                    os._exit(1)\n',
];

/** Translates every request, reply and status between the program and the network with the Python functions `out` and `back`. */
function onTheWire(functions: string): Edit {
  return [
    START,
    `${functions}

def call(peer, path, body, send=call):
    reply = send(peer, path, out(body))
    return reply and back(reply)


def translated(handler):
    def handle(request):
        code, reply = handler(back(request))
        return code, out(reply)

    return handle


ROUTES = {route: translated(handler) for route, handler in ROUTES.items()}
node.status = lambda status=node.status: out(status())
${START}`,
  ];
}

const FROM_ONE = onTheWire(`
def moved(body, by):
    return {key: value + by if key.lower().endswith(("index", "commit")) else value for key, value in body.items()}


out, back = lambda body: moved(body, 1), lambda body: moved(body, -1)
`);

const CAMEL_CASE = onTheWire(`
import re

out = lambda body: {re.sub("_(.)", lambda found: found[1].upper(), key): value for key, value in body.items()}
back = lambda body: {re.sub("[A-Z]", lambda found: "_" + found[0].lower(), key): value for key, value in body.items()}
`);

const IGNORES_CANDIDATES: readonly Edit[] = [
  [
    "        self.match_index, self.applied =",
    "        self.heard_at = -1\n        self.match_index, self.applied =",
  ],
  ["        prev, entries =", "        self.heard_at = time.monotonic()\n        prev, entries ="],
  [
    "def request_vote(self, request):\n",
    `def request_vote(self, request):
        if self.state == "Leader" or time.monotonic() < self.heard_at + 0.6:
            return 200, {"term": self.term, "vote_granted": False}
`,
  ],
];

const CONFLICT_HINT: readonly Edit[] = [
  ["False}\n        for", 'False, "conflict_index": max(0, min(prev, len(self.log)))}\n        for'],
  ["next_index = max(0, next_index - 1)", 'next_index = reply.get("conflict_index", next_index)'],
];

export const NO_LOG_IN_VOTES: readonly Edit[] = [
  ["request.update(last_log_index=last, last_log_term=self.term_at(last))", "pass"],
  ['(request["last_log_term"], request["last_log_index"]) >= own', "True"],
];

export const NO_TERM_IN_REPLIES: Edit = [
  START,
  `ROUTES = {
    route: lambda request, handler=handler: (lambda code, reply: (code, {key: reply[key] for key in reply if key != "term"}))(*handler(request))
    for route, handler in ROUTES.items()
}
call = lambda peer, path, body, send=call: (lambda reply: reply and {"term": 0, **reply})(send(peer, path, body))
${START}`,
];

/** A success has the follower's own log length, which the leader ignores. */
export const OWN_LENGTH: Edit = [
  '{"term": self.term, "success": True}',
  '{"term": self.term, "success": True, "match_index": len(self.log) - 1}',
];

/** A candidate asks its peers one after the other, and becomes leader after the last reply. */
export const COUNTS_AFTER_LOOP: readonly Edit[] = [
  [
    "for peer in PEERS:\n                    in_thread(self.ask_for_vote, peer, request)",
    "in_thread(self.ask_all, request)",
  ],
  [
    "    def ask_for_vote",
    `    def ask_all(self, request):
        votes, is_current = 0, lambda: self.state == "Candidate" and self.term == request["term"]
        for peer in PEERS:
            reply = call(peer, "/request_vote", request)
            with lock:
                self.see_term(reply["term"] if reply else -1)
                votes += bool(reply and reply["vote_granted"] and is_current())
        with lock:
            if votes > 0 and is_current():
                self.state = "Leader"
                self.match_index.clear()
                for follower in PEERS:
                    in_thread(self.replicate, follower, self.term, len(self.log))

    def ask_for_vote`,
  ],
];

/** The reply to RequestVote is `fields`, from which `reads` gets the vote. */
const voteAs = (fields: string, reads: string): Edit[] => [
  ['"vote_granted": granted}', `${fields}}`],
  ['reply["vote_granted"]', reads],
];

/** A node calls itself by the Python expression `name`, and adds its address. */
const ownName = (name: string): Edit[] => [
  ['"candidate_id": args.id}', `"node_id": ${name}, "address": f"127.0.0.1:{args.port}"}`],
  ['args.id, "Candidate"', `${name}, "Candidate"`],
  ['(None, request["candidate_id"])', '(None, request["node_id"])'],
  ['= request["candidate_id"]', '= request["node_id"]'],
];

const ALL_SOLO_RULES = [
  "saves-vote",
  "keeps-matching",
  "appends-once",
  "limits-commit",
  "refuses-old-candidate",
  "compares-last-terms",
  "term-from-vote",
  "term-from-reply",
  "votes-for-itself",
  "ignores-late-votes",
  "counts-sent",
  "commits-own-term",
];

export const DIALECTS: Record<string, Dialect> = {
  "indexes from 1": { edits: [FROM_ONE] },
  "names in camel case": { edits: [CAMEL_CASE] },
  "pre-vote": { edits: PRE_VOTE },
  "nodes that ignore candidates while they have a leader": { edits: IGNORES_CANDIDATES },
  "a no-op and one entry per call": {
    edits: [
      ...ONE_ENTRY_PER_CALL,
      NO_OP,
      NEEDS_NO_OP,
      ["follower, self.term, len(self.log)", "follower, self.term, len(self.log) - 1"],
    ],
  },
  "nextIndex set after a no-op, and conflict hints": {
    edits: [NO_OP, NEEDS_NO_OP, ...CONFLICT_HINT, FROM_ONE],
    skipped: ["commits-own-term"],
  },
  "null for no entries": {
    edits: [
      ["self.log[next_index:]", "self.log[next_index:] or None"],
      ['request["entries"]', 'request["entries"] or []'],
    ],
  },
  "a matchIndex that it calls last_index": {
    edits: [
      [
        '{"term": self.term, "success": True}',
        '{"term": self.term, "success": True, "last_index": last_new}',
      ],
      ["[peer] = end - 1", '[peer] = reply["last_index"]'],
    ],
  },
  "a count of the accepted entries in each success": {
    edits: [
      NO_OP,
      ['"success": True}\n\n    def client', '"success": True, "count": len(entries)}\n\n    def client'],
      ["next_index = end\n", 'end = next_index = min(len(self.log), next_index + reply["count"])\n'],
    ],
    skipped: ["commits-own-term"],
  },
  "a reason in each refusal of a vote": {
    edits: [
      [
        '"vote_granted": granted}',
        '"vote_granted": granted, "reason": "stale" if request["term"] < self.term else "other"}',
      ],
      ['self.see_term(reply["term"])', 'self.see_term(reply["term"] if reply["reason"] == "stale" else 0)'],
    ],
  },
  "replies that carry the term from before the request": {
    edits: [
      [
        START,
        `ROUTES = {
    route: lambda request, handler=handler: (lambda term, result: (result[0], {**result[1], "term": term}))(node.term, handler(request))
    for route, handler in ROUTES.items()
}
${START}`,
      ],
    ],
  },
  "nodes numbered from 0, and an address beside the number": {
    edits: [
      ['"candidate_id": args.id}', '"candidate_id": ord(args.id) - 65, "address": f"127.0.0.1:{args.port}"}'],
      ['args.id, "Candidate"', 'ord(args.id) - 65, "Candidate"'],
    ],
  },
  "a vote called grant, beside an ok": { edits: voteAs('"ok": True, "grant": granted', 'reply["grant"]') },
  "a vote called voted, beside an ok": {
    edits: voteAs('"ok": True, "voted": granted', 'reply["voted"]'),
    scenarios: "8-12",
  },
  "a vote in words, beside an ok": {
    edits: voteAs('"ok": True, "answer": "yes" if granted else "no"', 'reply["answer"] == "yes"'),
    scenarios: "8-12",
    skipped: ALL_SOLO_RULES,
  },
  "names such as node1, and an address beside the name": { edits: ownName('f"node{ord(args.id) - 64}"') },
  "names of its own, and an address beside the name": {
    edits: ownName('args.id.lower() + "-team"'),
    skipped: ["saves-vote", "refuses-old-candidate", "compares-last-terms", "votes-for-itself"],
  },
  "votes that are counted after the last reply": { edits: COUNTS_AFTER_LOOP },
  "the follower's own log length in each success": { edits: [OWN_LENGTH] },
  "its log length in a success only if the last entry is from the leader's term": {
    edits: [
      [
        OWN_LENGTH[0],
        '{"term": self.term, "success": True, "match_index": len(self.log) - 1 if self.term_at(len(self.log) - 1) == self.term else last_new}',
      ],
      ["[peer] = end - 1", '[peer] = reply["match_index"]'],
    ],
  },
  "a second flag in each success": {
    edits: [[OWN_LENGTH[0], '{"term": self.term, "success": True, "conflict": False}']],
  },
  "only committed entries in /status": {
    edits: [['"log": self.log,', '"log": self.log[: self.commit_index + 1],']],
    scenarios: "12",
    skipped: ALL_SOLO_RULES.filter((name) => !/^(keeps|appends|limits|counts|commits)-/.test(name)),
  },
  "a /status that lags": {
    edits: [
      [
        START,
        `def publish(status=node.status):
    while True:
        with lock:
            node.status = lambda snapshot=json.dumps(status()): json.loads(snapshot)
        time.sleep(0.3)


in_thread(publish)
${START}`,
      ],
    ],
    scenarios: "10,11",
    skipped: ALL_SOLO_RULES.filter((name) => /^(keeps|appends|limits|compares|counts|commits)-/.test(name)),
  },
  "a winner that cancels its other RequestVote": {
    edits: [
      [
        START,
        `import http.client, socket

waiting = []


def call(peer, path, body, send=call):
    if path != "/request_vote":
        while waiting:
            try:
                waiting.pop().sock.shutdown(socket.SHUT_RDWR)
            except Exception:
                pass
        return send(peer, path, body)
    connection = http.client.HTTPConnection(peer.removeprefix("http://"), timeout=5)
    waiting.append(connection)
    try:
        connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
        return json.load(connection.getresponse())
    except Exception:
        return None


${START}`,
      ],
    ],
  },
  "no term in its replies": {
    edits: [NO_TERM_IN_REPLIES],
    scenarios: "10-12",
    skipped: ["compares-last-terms", "term-from-reply"],
  },
  "no log fields in RequestVote": {
    edits: NO_LOG_IN_VOTES,
    scenarios: "10-12",
    skipped: ["compares-last-terms"],
  },
  "no log fields in RequestVote, and no /status": {
    edits: NO_LOG_IN_VOTES,
    status: "none",
    scenarios: "10-12",
    skipped: ["limits-commit", "compares-last-terms"],
  },
  "one entry per call": { edits: ONE_ENTRY_PER_CALL },
  "the whole log in each call": {
    edits: [...BROKEN_RULES["resets-next-index"], ...BROKEN_RULES["advances-next-index"]],
    skipped: ["limits-commit"],
  },
  "a needless limit on commitIndex left out": {
    edits: BROKEN_RULES["limits-commit"].slice(-1),
    skipped: ["limits-commit"],
  },
  "no /status": { edits: [], status: "none", skipped: ["limits-commit"] },
};

/** A child outside the node's process group keeps its port open for a moment after the node is killed. */
export const LINGERING_PORT: Edit = [
  START,
  `from http.server import ThreadingHTTPServer


def serve_forever(server, serve=ThreadingHTTPServer.serve_forever):
    parent = os.getpid()
    if os.fork() == 0:
        os.setsid()
        os.closerange(0, 3)
        while os.getppid() == parent:
            time.sleep(0.01)
        time.sleep(0.5)
        os._exit(0)
    ${START}
    serve(server)


ThreadingHTTPServer.serve_forever = serve_forever`,
];

/** AppendEntries as a course's programs write it. None of them has log fields in RequestVote. */
export const COURSE_APPENDS = {
  "only new entries, without a position": [
    ["request.update(prev_log_index=next_index - 1, prev_log_term=self.term_at(next_index - 1))", "pass"],
    ['prev, entries = request["prev_log_index"]', "prev, entries = len(self.log) - 1"],
    [' or self.term_at(prev) != request["prev_log_term"]', ""],
  ],
  "the whole log, without a position": [
    ["request.update(prev_log_index=next_index - 1, prev_log_term=self.term_at(next_index - 1))", "pass"],
    ["entries=self.log[next_index:]", "entries=self.log[:]"],
    ['prev, entries = request["prev_log_index"]', "self.log, prev, entries = [], -1"],
    [' or self.term_at(prev) != request["prev_log_term"]', ""],
  ],
  "a startIndex": [
    ["prev_log_index=next_index - 1, prev_log_term=self.term_at(next_index - 1)", "startIndex=next_index"],
    ['request["prev_log_index"]', 'request["startIndex"] - 1'],
    [' or self.term_at(prev) != request["prev_log_term"]', ""],
  ],
  "no prevLogTerm": [
    [", prev_log_term=self.term_at(next_index - 1)", ""],
    [' or self.term_at(prev) != request["prev_log_term"]', ""],
  ],
  "bare heartbeats on a route of their own": [
    [
      'reply = call(peer, "/append_entries", request)',
      'reply = call(peer, "/append_entries", request) if request["entries"] else call(peer, "/heartbeat", {"term": term, "leader_id": args.id})',
    ],
    [
      'if reply and reply["success"] and self.term == term:',
      'if reply and reply["success"] and self.term == term and request["entries"]:',
    ],
    ["elif reply:", 'elif reply and request["entries"]:'],
    [
      "ROUTES = {",
      'ROUTES = {\n    "/heartbeat": lambda request: node.append_entries({**request, "prev_log_index": -1, "prev_log_term": 0, "entries": [], "leader_commit": -1}),',
    ],
  ],
} satisfies Record<string, readonly Edit[]>;
