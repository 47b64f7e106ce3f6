import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { connect } from "node:net";
import { cpus } from "node:os";
import { Child } from "./child.ts";
import { inTurn, median, rangeText, spread } from "./figures.ts";
import { readFlags } from "./flags.ts";
import type { httpWays, Work } from "./http-path-child.ts";
import { CALLERS, SERVERS } from "./http-path-child.ts";
import { HttpReplyReader } from "./http-reply.ts";
import { markdownHead, markdownRow } from "./tables.ts";

const USAGE = `node bench/http-path.ts [--rounds 7] [--seconds 2]

What an HTTP exchange costs a node in processor time: ways into a handler, and ways out to a peer (docs/performance.md). Each way
runs in a process of its own, and this process is the other end. They take turns, round by round, so that changes of the
machine's speed affect all of them.`;

const { rounds, seconds } = readFlags(USAGE, { rounds: 7, seconds: 2 });
const durationMs = 1000 * seconds;

const CONNECTIONS = 64;
/** One call to each of two followers. */
const CALLS_AT_ONCE = 2;
const BODY = '{"cmd":"SET key000001=value1"}';
const REQUEST = [
  "POST /command HTTP/1.1",
  ...["host: 127.0.0.1:8000", "user-agent: bench", "accept: */*", "content-type: application/json"],
  ...[`content-length: ${BODY.length}`, "", BODY],
].join("\r\n");

/** Each connection sends its next request when the reply is complete. Resolves with the number of replies. */
async function load(port: number, forMs: number): Promise<number> {
  let replies = 0;
  const end = performance.now() + forMs;
  const converse = (): Promise<unknown> => {
    const reader = new HttpReplyReader();
    const socket = connect(port, "127.0.0.1").setNoDelay(true);
    socket.on("data", (bytes: Buffer) => {
      const status = reader.take(bytes, bytes.length);
      if (status === null) return;
      if (status !== 200) throw new Error(`unexpected reply: HTTP ${status} ${reader.text}`);
      replies += 1;
      if (performance.now() > end) socket.destroy();
      else socket.write(REQUEST);
    });
    socket.write(REQUEST);
    return once(socket, "close");
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, converse));
  return replies;
}

type Process = Child<typeof httpWays>;

async function measureServers(): Promise<void> {
  const title = `a request in, ${CONNECTIONS} connections`;
  await measure(title, Object.keys(SERVERS), async (name, child) => {
    const port = await child.call("serve", name);
    return async () => {
      const before = await child.call("cpuUs");
      const count = await load(port, durationMs);
      return { count, cpuUs: (await child.call("cpuUs")) - before };
    };
  });
}

async function measureCallers(): Promise<void> {
  const server = createServer((req, res) => {
    req.resume().on("end", () => res.writeHead(200, { "content-length": BODY.length }).end(BODY));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await measure(`a call out, ${CALLS_AT_ONCE} at once`, Object.keys(CALLERS), async (name, child) => {
    return () => child.call("call", name, url, durationMs, CALLS_AT_ONCE);
  });
}

/** Measures the ways in turn, after a round that warms up, and prints a table. */
async function measure(
  title: string,
  names: readonly string[],
  prepare: (name: string, child: Process) => Promise<() => Promise<Work>>,
): Promise<void> {
  const ways = await Promise.all(
    names.map(async (name) => ({ name, round: await prepare(name, new Child("http-path-child.ts")) })),
  );
  for (const { round } of ways) await round();
  const results = await inTurn(ways, rounds, ({ round }) => round());
  console.log(`\n${markdownHead([title, "CPU µs, median (min … max)", "per second, median"])}`);
  for (const [{ name }, own] of results) {
    const range = rangeText(spread(own.map(({ cpuUs, count }) => cpuUs / count)), (us) => us.toFixed(1));
    console.log(markdownRow([name, range, Math.round(median(own.map(({ count }) => count / seconds)))]));
  }
}

console.log(
  `Node ${process.version}, ${cpus().length} × ${cpus()[0]?.model}, ${rounds} rounds of ${seconds} s`,
);
await measureServers();
await measureCallers();
process.exit();
