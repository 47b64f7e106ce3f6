import { expect } from "vitest";
import { IS_WINDOWS } from "../../support/machine.ts";
import { test } from "../../support/process/sandbox-test.ts";

/** Long enough for a renewal of each session to begin. */
const LINGER_MS = 3_000;

/**
 * Leads several elections with callbacks that never return. SIGTERM aborts them, and other work then goes on for `LINGER_MS`.
 * Their TTLs differ, so that their renewals overlap.
 */
function program(entry: string, url: string): string {
  return `
    import { createClient } from "${new URL(`../../../exports/${entry}.ts`, import.meta.url)}";
    const client = createClient({ nodes: ["${url}"] });
    const shutdown = new AbortController();
    process.once("SIGTERM", () => {
      shutdown.abort();
      setTimeout(() => {}, ${LINGER_MS});
    });
    for (const ttlMs of [4000, 5000, 7000])
      await new Promise((onLead) => {
        const lead = () => new Promise(() => onLead());
        client.elect("boss" + ttlMs, lead, { ttlMs, signal: shutdown.signal });
      });
    console.log("leading");`;
}

const CASES = ["client", "client-node"].flatMap((entry) =>
  (["up", "down", "frozen"] as const).map((state) => ({ entry, state })),
);

test.skipIf(IS_WINDOWS).for(CASES)(
  "a stopped leader whose callback never returns exits, with $entry and a node that is $state",
  async ({ entry, state }, { sandbox }) => {
    const cluster = await sandbox.cluster("A");
    const node = cluster.node("A");
    node.start();
    await cluster.leader();
    const args = ["--input-type=module", "-e", program(entry, node.url)];
    const leader = sandbox.run("leader", process.execPath, args);
    await leader.line("leading");
    if (state === "down") await node.kill();
    if (state === "frozen") node.process.signal("SIGSTOP");
    const stoppedAt = performance.now();
    leader.signal("SIGTERM");
    expect(await leader.ended()).toMatchObject({ code: 0 });
    // Requests that get no response may delay the exit by a few seconds.
    expect(performance.now() - stoppedAt - LINGER_MS).toBeLessThan(state === "up" ? 3_000 : 10_000);
  },
);
