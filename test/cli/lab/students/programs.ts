import { readFileSync } from "node:fs";
import type { RuleName } from "../../../../cli/lab/evidence/rules.ts";

/** Programs as students write them. Each is raft.py with some lines replaced, and a server: one file without switches. */

export type Edit = readonly [before: string, after: string];

const FLASK = `
from flask import Flask, jsonify, request as incoming

app = Flask(__name__)


def handle():
    with lock:
        code, reply = ROUTES[incoming.path](incoming.get_json())
        return jsonify(reply), code


for route in ROUTES:
    app.add_url_rule(route, route, handle, methods=["POST"])
STATUS
app.run("127.0.0.1", args.port, load_dotenv=False)
`;
const FLASK_STATUS = `

@app.get("/status")
def status():
    with lock:
        return jsonify(node.status())

`;

/** A server based on http.server. It closes the connection for an unknown route. */
const HTTP_SERVER = `
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def answer(self, code, text):
        self.send_response(code)
        self.end_headers()
        self.wfile.write(text.encode())

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path in ROUTES:
            with lock:
                code, reply = ROUTES[self.path](request)
            self.answer(code, json.dumps(reply))
STATUS

ThreadingHTTPServer(("127.0.0.1", args.port), Handler).serve_forever()
`;
const HTTP_SERVER_STATUS = `
    def do_GET(self):
        with lock:
            text = json.dumps(node.status())
        self.answer(200, text)
`;

const readsPeer = (...lines: string[]): Edit[] => [
  ["    return peer\n", lines.map((line) => `    ${line}\n`).join("")],
];
const PEERS = {
  urls: [],
  "host:port": readsPeer('return "http://" + peer'),
  "id=host:port": readsPeer('name, address = peer.split("=")', 'return "http://" + address'),
  "id:host:port": readsPeer('name, host, port = peer.split(":")', 'return f"http://{host}:{port}"'),
  port: readsPeer('return f"http://127.0.0.1:{int(peer)}"'),
} satisfies Record<string, Edit[]>;

const STATUSES = {
  lab: [],
  role: [
    ['{"state": self.state, "term"', '{"role": self.state.lower(), "current_term"'],
    ['"commitIndex"', '"commit_index"'],
  ],
  log_length: [['"log": self.log', '"log_length": len(self.log)']],
  none: [],
} satisfies Record<string, Edit[]>;

const BY_POSITION: Edit[] = ["id", "port", "peers"].map((name) => [`"--${name}"`, `"${name}"`]);

const CHECKS_PLACE = `        if prev >= len(self.log) or self.term_at(prev) != request["prev_log_term"]:
            return 200, {"term": self.term, "success": False}
`;
const REPLACES = `        for index, entry in enumerate(entries, prev + 1):
            if self.term_at(index) != entry["term"]:
                self.log[index:] = [entry]
`;

const WITHOUT_MAJORITY: Edit = [
  '        if self.commit_index < index or self.term_at(index) != term:\n            return 503, {"error": "No majority"}\n',
  "",
];

/** Unusual but correct variants of the program, which the lab must detect or wait for. */
export const HABITS = {
  "refuses a command without spaces": [
    [
      "        index, term = len(self.log), self.term\n",
      '        if " = " not in str(request):\n            return 200, {"success": False, "error": "Usage: SET key = value"}\n        index, term = len(self.log), self.term\n',
    ],
  ],
  "splits a command at its spaces when it applies it": [
    [
      "                        self.commit_index = end - 1\n",
      "                        for entry in self.log[:end]:\n                            _, key, _, value = list(entry.values())[1].split()\n                        self.commit_index = end - 1\n",
    ],
  ],
  "gives node A a long timeout": [
    ["random.uniform(0.6, 1.2)", 'random.uniform(0.6, 1.2) + 8 * (args.id == "A")'],
  ],
} satisfies Record<string, Edit[]>;

/** Stores the Python expression `value` in the place of the command, which it may use as `text`. */
export function storing(value: string): Edit[] {
  return [
    ["import argparse\n", "import argparse\nimport base64\n"],
    [
      'self.log.append({"term": term, "command": request["command"]})',
      `text = request["command"]\n        self.log.append({"term": term, "id": os.urandom(4).hex(), "type": "write", "data": ${value}})`,
    ],
  ];
}

interface Fault {
  readonly edits: readonly Edit[];
  readonly rule: RuleName;
  /** Must match the evidence, the cause and the hint of the first failure. */
  readonly told: RegExp;
  /** The numbers of the scenarios that may fail. */
  readonly fails: readonly number[];
}

export const FAULTS = {
  "never sends old entries again": {
    edits: [["                elif reply:\n                    next_index = max(0, next_index - 1)\n", ""]],
    rule: "catches-up",
    told: /none contained SET x=5.*must decrement this follower's nextIndex/,
    fails: [4, 6, 7],
  },
  "heartbeats carry nothing that was missed": {
    edits: [
      [
        "                request.update(prev_log_index=next_index - 1, prev_log_term=self.term_at(next_index - 1))\n",
        "",
      ],
      [
        "elif reply:\n                    next_index = max(0, next_index - 1)",
        "else:\n                    next_index = end",
      ],
      [
        'prev, entries = request["prev_log_index"], request["entries"]',
        'prev, entries = len(self.log) - 1, request["entries"]',
      ],
      [CHECKS_PLACE, ""],
    ],
    rule: "catches-up",
    told: /none contained SET x=5.*including heartbeats, must contain the entries/,
    fails: [4, 6, 7],
  },
  "compares lengths only": {
    edits: [
      [' or self.term_at(prev) != request["prev_log_term"]', ""],
      [
        'if self.term_at(index) != entry["term"]:\n                self.log[index:] = [entry]',
        "if index >= len(self.log):\n                self.log.append(entry)",
      ],
    ],
    rule: "logs-match",
    told: /kept SET lost=1|kept a conflicting entry/,
    fails: [7],
  },
  "appends without checking the place": {
    edits: [
      [
        CHECKS_PLACE + REPLACES,
        "        self.log.extend(entry for entry in entries if entry not in self.log)\n",
      ],
    ],
    rule: "logs-match",
    told: /accepted AppendEntries with prevLogIndex \d, although it was missing SET x=5.*POST \/append_entries handler/,
    fails: [4, 6, 7],
  },
  "votes ignore the log": {
    edits: [
      ["        own = (self.term_at(len(self.log) - 1), len(self.log) - 1)\n", ""],
      ['        granted = granted and (request["last_log_term"], request["last_log_index"]) >= own\n', ""],
    ],
    rule: "leader-is-complete",
    told: /\w voted in term \d+ for \w, whose log (ends at index \d|is empty).*, while its own ends at index \d/,
    fails: [9],
  },
  "stays a candidate beside its leader": {
    edits: [
      ['        self.state = "Follower"\n        self.reset_timer()\n', "        self.reset_timer()\n"],
    ],
    rule: "elects-leader",
    told: /a candidate must become a follower when the leader's term equals its own/,
    // Any election with two candidates reveals this fault.
    fails: [1, 2, 3, 4, 5, 6, 7, 8],
  },
  "answers OK without a majority": {
    edits: [WITHOUT_MAJORITY],
    rule: "majority-commits",
    told: /was isolated and was the only node with SET lost=1/,
    fails: [7],
  },
  "votes twice": {
    edits: [['        granted = granted and self.voted_for in (None, request["candidate_id"])\n', ""]],
    rule: "one-leader",
    told: /\w voted twice in term \d+: for (\w|itself) at [\d.]+ s and for \w/,
    fails: [1, 2, 3, 4, 5, 6, 7, 8],
  },
  "keeps its log where that is the longer one": {
    edits: [
      [
        REPLACES,
        `        if prev + 1 + len(entries) >= len(self.log):
            self.log[prev + 1 :] = entries
`,
      ],
    ],
    rule: "logs-match",
    told: /acknowledged SET stays=2 for index \d+, but kept SET gone=1|kept a conflicting entry/,
    fails: [7],
  },
  "calls every write committed": {
    edits: [
      WITHOUT_MAJORITY,
      ['return 200, {"success": True}', 'return 202, {"status": "Accepted, appended and committed"}'],
    ],
    rule: "majority-commits",
    told: /treats as "committed" because the body says "committed"/,
    fails: [7],
  },
  "sends no leaderCommit": {
    edits: [
      [', "leader_commit": self.commit_index', ""],
      ['request["leader_commit"]', 'request.get("leader_commit", -1)'],
    ],
    rule: "catches-up",
    told: /have no leaderCommit field/,
    fails: [2],
  },
  "names its newest entry as the previous one": {
    edits: [["prev_log_index=next_index - 1,", "prev_log_index=end - 1,"]],
    rule: "serves",
    told: /it rejected every request.*not to the leader's newest entry/,
    fails: [2],
  },
  "refuses heartbeats once it has entries": {
    edits: [
      [
        "        if prev >= len(self.log) or",
        "        if (self.log and not entries) or prev >= len(self.log) or",
      ],
      [
        "                    next_index = max(0, next_index - 1)",
        "                    next_index = max(0, next_index - (next_index < end))",
      ],
    ],
    rule: "catches-up",
    told: /rejected the last \d+ AppendEntries.*must accept a request that matches/,
    fails: [2, 4, 6, 7],
  },
  "takes entries of an old term": {
    edits: [
      [
        '        if request["term"] < self.term:\n',
        '        if request["term"] < self.term and not request["entries"]:\n',
      ],
    ],
    rule: "keeps-committed",
    told: /accepted entries from \w in term \d+, although it had seen a later term/,
    fails: [7],
  },
  "never steps down": {
    edits: [
      ["        if term > self.term:\n", '        if term > self.term and self.state != "Leader":\n'],
      ['if request["term"] < self.term:', 'if request["term"] < self.term or self.state == "Leader":'],
    ],
    rule: "elects-leader",
    told: /saw term \d+, but remained the leader.*including a leader/,
    // Two candidates of different terms can meet in any election.
    fails: [1, 3, 4, 6],
  },
  "throws at an entry": {
    edits: [["self.log[index:] = [entry]", "self.log[index] = entry"]],
    rule: "serves",
    told: /never acknowledged it.*It printed: IndexError.*throws or blocks/,
    fails: [2],
  },
  "says OK, and sends no entry": {
    edits: [
      WITHOUT_MAJORITY,
      ["                end = len(self.log)\n", "                end = next_index\n"],
      ["entries=self.log[next_index:]", "entries=[]"],
      ["if next_index < len(self.log) and end < len(self.log):", "if False:"],
    ],
    rule: "majority-commits",
    told: /no follower has SET x=5.*none contained SET x=5/,
    fails: [2, 7],
  },
} satisfies Record<string, Fault>;

export interface Student {
  readonly server: "Flask" | "http.server";
  readonly peers: keyof typeof PEERS;
  readonly route: string;
  readonly field: "cmd" | "command";
  readonly status: keyof typeof STATUSES;
  readonly fault: keyof typeof FAULTS;
  readonly quirk?: "by position" | "only URLError" | "prints nothing";
}

const student = (
  ...[server, peers, route, field, status, fault, quirk]: [
    Student["server"],
    Student["peers"],
    string,
    Student["field"],
    Student["status"],
    Student["fault"],
    Student["quirk"]?,
  ]
): Student => ({ server, peers, route, field, status, fault, ...(quirk && { quirk }) });

/** Sample programs that cover every dialect and every fault found in public programs for this lab. */
export const STUDENTS: readonly Student[] = [
  student("Flask", "urls", "/command", "cmd", "lab", "never sends old entries again"),
  student(
    "Flask",
    "host:port",
    "/client_command",
    "command",
    "none",
    "heartbeats carry nothing that was missed",
  ),
  student("Flask", "host:port", "/client_command", "command", "role", "compares lengths only"),
  student("Flask", "urls", "/submit", "command", "lab", "answers OK without a majority", "by position"),
  student("Flask", "id:host:port", "/client_command", "command", "role", "votes ignore the log"),
  student("http.server", "host:port", "/submit", "command", "none", "votes ignore the log", "only URLError"),
  student(
    "http.server",
    "urls",
    "/client",
    "cmd",
    "lab",
    "stays a candidate beside its leader",
    "only URLError",
  ),
  student(
    "http.server",
    "id=host:port",
    "/client_command",
    "command",
    "role",
    "appends without checking the place",
  ),
  student("http.server", "host:port", "/command", "cmd", "none", "votes twice", "prints nothing"),
  student(
    "http.server",
    "urls",
    "/client_cmd",
    "command",
    "log_length",
    "appends without checking the place",
  ),
  student("http.server", "urls", "/client_command", "command", "none", "compares lengths only"),
];

/** Faults that look like a pass, or like another fault. */
export const FURTHER_STUDENTS: readonly Student[] = [
  student("http.server", "port", "/command", "cmd", "lab", "keeps its log where that is the longer one"),
  student("http.server", "urls", "/command", "cmd", "none", "keeps its log where that is the longer one"),
  student("http.server", "urls", "/client", "cmd", "role", "calls every write committed"),
  student("http.server", "urls", "/command", "cmd", "lab", "sends no leaderCommit"),
  student("http.server", "urls", "/command", "cmd", "lab", "names its newest entry as the previous one"),
  student("http.server", "urls", "/command", "cmd", "lab", "refuses heartbeats once it has entries"),
  student("http.server", "urls", "/command", "cmd", "lab", "takes entries of an old term"),
  student("http.server", "urls", "/command", "cmd", "lab", "never steps down"),
  student("Flask", "urls", "/command", "cmd", "lab", "throws at an entry"),
  student("http.server", "urls", "/command", "cmd", "lab", "says OK, and sends no entry"),
];

export function templateOf({ quirk }: Student): string {
  const words = quirk === "by position" ? "{id} {port} {peers}" : "--id {id} --port {port} --peers {peers}";
  return `python3 node.py ${words}`;
}

/** The text of node.py. `more`: further edits. */
export function sourceOf(student: Student, hasFault: boolean, more: readonly Edit[] = []): string {
  const { server, peers, route, field, status, fault, quirk } = student;
  const edits: Edit[] = [
    ...PEERS[peers],
    ...STATUSES[status],
    ['"/client_command":', `"${route}":`],
    ['"command": request["command"]', `"${field}": request["${field}"]`],
    ...(quirk === "by position" ? BY_POSITION : []),
    ...(quirk === "only URLError" ? [["except Exception:", "except urllib.error.URLError:"] as const] : []),
    ...(hasFault ? FAULTS[fault].edits : []),
    ...more,
  ];
  let source = readFileSync(new URL("raft.py", import.meta.url), "utf8");
  for (const [before, after] of edits) {
    if (!source.includes(before)) throw new Error(`raft.py has no ${before}`);
    source = source.replace(before, after);
  }
  if (quirk === "prints nothing") source = source.replace(/^ *print\(.*\n/gm, "");
  if (status === "none") source = source.replace(/\n {4}def status.*\n.*\n/, "");
  const [text, statusRoute] = server === "Flask" ? [FLASK, FLASK_STATUS] : [HTTP_SERVER, HTTP_SERVER_STATUS];
  return source + text.replace("STATUS", status === "none" ? "" : statusRoute);
}
