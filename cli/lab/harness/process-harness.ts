import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { LOCAL_HOST } from "../../../ec2-node/defaults.ts";
import type { CallDirection, HarnessEvents, LabHarness, Steering } from "./harness.ts";
import { IDS } from "./harness.ts";
import { Link } from "./link.ts";
import { reservePorts } from "./ports.ts";
import type { ShellRun } from "./shell-run.ts";
import { HAS_SIGNALS, runInShell } from "./shell-run.ts";
import type { NodePlace } from "./template.ts";

/** Python buffers what it prints into a pipe unless it is told otherwise. No call between nodes may go to a proxy. */
const ENVIRONMENT = {
  PYTHONUNBUFFERED: "1",
  PYTHONIOENCODING: "utf-8",
  NO_PROXY: LOCAL_HOST,
  no_proxy: LOCAL_HOST,
};

/** Nodes as processes of any program. Each calls each other one through a link that the lab can cut. */
export async function openProcessHarness(
  commandOf: (place: NodePlace) => string,
  scratch: string,
  events: HarnessEvents,
): Promise<LabHarness> {
  const { ports, release } = await reservePorts(IDS.length ** 2);
  const portOf = (id: string) => ports[IDS.indexOf(id)]!;
  const pairs = IDS.flatMap((from) => IDS.filter((to) => to !== from).map((to) => ({ from, to })));
  const links = pairs.map((way, at) => ({ ...way, link: new Link(ports[IDS.length + at]!, portOf(way.to)) }));
  const linkOf = (way: CallDirection) => links.find(({ from, to }) => from === way[0] && to === way[1])!.link;
  const running = new Map<string, ShellRun>();

  async function start(id: string): Promise<void> {
    const directory = join(scratch, id);
    mkdirSync(directory, { recursive: true });
    for (const { to, link } of links) if (to === id) await link.listen();
    const peers = links
      .filter(({ from }) => from === id)
      .map(({ to, link }) => ({ id: to, address: `${LOCAL_HOST}:${link.port}` }));
    const line = commandOf({ id, port: portOf(id), directory, peers });
    const env = { ...process.env, ...ENVIRONMENT };
    const tree = runInShell(line, { env }, (text) => events.printed(id, text));
    running.set(id, tree);
    void tree.ended.then((how) => running.get(id) === tree && events.ended(id, how));
  }

  async function crash(id: string): Promise<void> {
    const tree = running.get(id);
    running.delete(id);
    tree?.signal("SIGKILL");
    for (const { to, link } of links) if (to === id) link.refuse();
    await tree?.ended;
  }

  const steering: Steering = {
    openOnly(ways) {
      for (const { link } of links) link.setOpen(ways.map(linkOf).includes(link));
    },
    closeAfterReply: (way, onReply) => linkOf(way).closeAfterReply(onReply),
    pause: (id, isPaused) => running.get(id)?.signal(isPaused ? "SIGSTOP" : "SIGCONT"),
  };

  return {
    urlOf: (id) => `http://${LOCAL_HOST}:${portOf(id)}`,
    start,
    crash,
    async isolate(ids) {
      for (const { from, to, link } of links) link.setOpen(!ids.includes(from) && !ids.includes(to));
    },
    steering: HAS_SIGNALS ? steering : undefined,
    async close() {
      await Promise.all(IDS.map(crash));
      release();
    },
  };
}
