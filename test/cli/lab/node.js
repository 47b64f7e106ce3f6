// Raft in another dialect than node.py's: commit_index counts from 1, a leader begins with an entry of its own, and commands come
// to /client. --bug builds one mistake in; --without leaves routes or fields of /status out.
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

const options = Object.fromEntries(
  ["id", "port", "peers", "dir", "bug", "without"].map((name) => [name, { type: "string" }]),
);
const { id, port, peers, dir, bug, without = "" } = parseArgs({ options }).values;
const file = `${dir}/${id}.json`;
let { term, votedFor, log } =
  existsSync(file) && bug !== "forgets"
    ? JSON.parse(readFileSync(file))
    : { term: 0, votedFor: null, log: [] };
if (bug === "forgets-term") [term, votedFor] = [0, null];
let role = "follower";
let committed = 0;
let timer;
const away = new Set();

const termAt = (count) => log[count - 1]?.term ?? 0;

function save() {
  writeFileSync(`${file}.new`, JSON.stringify({ term, votedFor, log }));
  renameSync(`${file}.new`, file);
}

function see(message) {
  if (message.term > term) {
    if (role === "leader") waitAnew();
    [term, votedFor, role] = [message.term, null, "follower"];
    save();
  }
  return message;
}

function rpc(peer, path, body) {
  return new Promise((resolve, reject) => {
    request(`http://${peer}${path}`, { method: "POST", signal: AbortSignal.timeout(1000) }, resolve)
      .on("error", reject)
      .end(JSON.stringify(body));
  })
    .then(json)
    .then(see, () => null);
}

function waitAnew() {
  clearTimeout(timer);
  timer = setTimeout(stand, 300 + 300 * Math.random());
}

async function stand() {
  if (role === "leader") return;
  [term, votedFor, role] = [term + 1, id, "candidate"];
  save();
  waitAnew();
  const asked = { term, from: id, length: log.length, lastTerm: termAt(log.length) };
  const ask = async (peer) => {
    // Of three nodes, one other is enough.
    if (!(await rpc(peer, "/vote", asked))?.granted || role !== "candidate" || term !== asked.term) return;
    role = "leader";
    away.clear();
    log.push({ term, command: null });
    save();
    await Promise.all(peers.split(",").map((follower) => feed(follower, term, asked.length)));
  };
  await Promise.all(peers.split(",").map(ask));
}

async function feed(peer, own, first) {
  for (let shared = first; term === own; await sleep(60)) {
    const { length } = log;
    const reply = await rpc(peer, "/append", {
      term,
      shared,
      before: termAt(shared),
      entries: log.slice(shared),
      committed,
    });
    if (reply === null) away.add(peer);
    else away.delete(peer);
    // The mistake: a majority of the nodes that answer.
    const counts = reply?.success || (bug === "no-majority" && away.size === 2);
    if (counts && term === own && termAt(length) === own) committed = Math.max(committed, length);
    if (reply?.success || bug === "no-catch-up") shared = length;
    else if (reply !== null) shared = 0;
  }
}

const routes = {
  "/status": () => ({ role, current_term: term, log, commit_index: committed }),
  "/vote"(asked) {
    const isRecent =
      (asked.lastTerm - termAt(log.length) || asked.length - log.length) >= 0 || bug === "any-log";
    const isFree = votedFor === null || votedFor === asked.from || bug === "double-vote";
    if (asked.term < term || !isRecent || !isFree) return { term, granted: false };
    votedFor = asked.from;
    save();
    waitAnew();
    return { term, granted: true };
  },
  "/append"({ shared, before, entries, ...leader }) {
    if (leader.term < term) return { term, success: false };
    if (role === "candidate") role = "follower";
    waitAnew();
    if (termAt(shared) !== before) return { term, success: false };
    if (entries.some((entry, at) => termAt(shared + at + 1) !== entry.term)) {
      log = [...log.slice(0, shared), ...entries];
      save();
    }
    committed = Math.max(committed, Math.min(leader.committed, shared + entries.length));
    return { term, success: true };
  },
  async "/client"({ command }) {
    if (role !== "leader") return { success: false };
    if (bug === "hangs" && log.some((entry) => entry.command !== null))
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    const [own, length] = [term, log.push({ term, command })];
    save();
    for (let waits = 0; waits < 50 && committed < length; waits++) await sleep(20);
    return { success: committed >= length && termAt(length) === own };
  },
};

createServer(async (asked, reply) => {
  const left = without.split(",");
  const route = left.includes(asked.url) ? undefined : routes[asked.url];
  const body = asked.method === "GET" ? {} : await json(asked).catch(() => null);
  if (route === undefined || body === null) reply.writeHead(404).end();
  else
    reply.end(
      JSON.stringify(await route(see(body)), (name, value) =>
        name !== "" && left.includes(name) ? undefined : value,
      ),
    );
}).listen(Number(port), "127.0.0.1", waitAnew);
