import { expect, vi } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { openStream } from "../../../ec2-node/peers/peer-stream.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import type { StartNodeOptions } from "../../../ec2-node/start-node-options.ts";
import { writeSet } from "../../ec2-node/tls/support.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { LONG_TIMINGS } from "../../support/process/timings.ts";
import { until } from "../../support/until.ts";

vi.mock("../../../ec2-node/peers/peer-stream.ts", async (original) => {
  const real = await original<{ openStream: typeof openStream }>();
  return { ...real, openStream: vi.fn(real.openStream) };
});

/** Returns the peer streams that running nodes have tried to open. The abort signal of a node's transport identifies the node. */
function askedStreams() {
  const { calls, settledResults } = vi.mocked(openStream).mock;
  return calls
    .map(([{ port }, , , caller], at) => ({
      caller,
      port: Number(port),
      isOpen: settledResults[at]?.value?.socket?.destroyed === false,
    }))
    .filter(({ caller }) => !caller.aborted);
}

/** Sets up in-process nodes: A, B and C bootstrap a cluster, and D joins it. */
async function nodesIn(sandbox: Sandbox) {
  const ports = await sandbox.ports(4);
  const portOf = (id: string) => ports["ABCD".indexOf(id)]!;
  const nodes = new Map<string, Awaited<ReturnType<typeof startNode>>>();
  const isConnected = () => {
    const open = askedStreams().filter(({ isOpen }) => isOpen);
    const byCaller = [...Map.groupBy(open, ({ caller }) => caller).values()];
    const reached = (own: typeof open) =>
      [...nodes.keys()].filter((id) => own.filter(({ port }) => port === portOf(id)).length >= 2);
    return byCaller.length === nodes.size && byCaller.every((own) => reached(own).length === nodes.size - 1);
  };
  return {
    async start(id: string, options: Partial<StartNodeOptions> = {}) {
      const others = [..."ABC"].filter((one) => one !== id).map((one) => `http://127.0.0.1:${portOf(one)}`);
      const node = await startNode({
        id,
        host: "127.0.0.1",
        port: portOf(id),
        dataDir: sandbox.folder(id),
        ...(id === "D" ? { join: others.slice(0, 1) } : { peers: others }),
        timings: LONG_TIMINGS,
        ...options,
      });
      nodes.set(id, node);
      sandbox.atEnd(() => node.stop());
    },
    async stop(id: string) {
      await nodes.get(id)?.stop();
      nodes.delete(id);
    },
    /** Resolves with the leader that has taken the write. */
    async write(): Promise<string> {
      const [id, leader] = await until(
        "a leader",
        async () => [...nodes].find(([, node]) => node.status().state === "Leader") ?? null,
      );
      await leader.execute("SET x=1");
      return id;
    },
    connected: () => until("two streams each way", async () => isConnected() || null),
    portOf,
  };
}

test.for(["the founding", "a follower's restart", "a join"])(
  "a leadership transfer needs no new connection after %s",
  async (change, { sandbox }) => {
    const cluster = await nodesIn(sandbox);
    await Promise.all([..."ABC"].map((id) => cluster.start(id)));
    const leader = await cluster.write();
    const follower = leader === "A" ? "B" : "A";
    await cluster.connected();
    if (change === "a follower's restart") await cluster.stop(follower).then(() => cluster.start(follower));
    if (change === "a join") await cluster.start("D");
    await cluster.connected();

    vi.mocked(openStream).mockClear();
    await cluster.stop(leader);
    await cluster.write();
    expect(askedStreams().filter(({ port }) => port !== cluster.portOf(leader))).toEqual([]);
  },
);

test("a follower connects to the other follower again after its certificate is renewed", async ({
  sandbox,
}) => {
  const cluster = await nodesIn(sandbox);
  const ca = await createCa();
  const folders = new Map([..."ABC"].map((id) => [id, sandbox.folder(`tls-${id}`)]));
  for (const [id, folder] of folders) await cluster.start(id, { tls: (await writeSet(folder, ca)).files });
  const leader = await cluster.write();
  const [renewed, other] = [..."ABC"].filter((id) => id !== leader) as [string, string];
  await cluster.connected();

  const earlier = new Set(askedStreams().map(({ caller }) => caller));
  await writeSet(folders.get(renewed)!, ca);
  const newStreams = () =>
    askedStreams().filter(
      ({ caller, port, isOpen }) => isOpen && !earlier.has(caller) && port === cluster.portOf(other),
    );
  await until("a new stream for each queue", () => newStreams().length >= 2);
});
