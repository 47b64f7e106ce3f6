import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { expect } from "vitest";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { Cloud } from "./support/cloud.ts";
import { Host } from "./support/host.ts";
import { Machine } from "./support/machine.ts";
import { Manual } from "./support/manual.ts";
import { Vpc } from "./support/vpc.ts";

/** docs/operating/machines.md under a real systemd. Its three machines share a network, and are 127.0.0.1 to 127.0.0.3. */

const IDS = ["A", "B", "C"];
const COPIED = ["secret", "token", "tls/ca.pem", "tls/node.pem", "tls/node-key.pem"];
const TRUST = "export CURL_CA_BUNDLE=/etc/raft-lite/ca.pem";
const PROGRAMS = {
  "raft-lite": 'exec /srv/node /srv/cloud/checkout/bin/raft-lite.js "$@"',
  sudo: '[ "$1" = -u ] || exec "$@"; user=$2; shift 2; exec setpriv --reuid $user --regid $user --init-groups "$@"',
};

const local = (script: string) => script.replaceAll("10.0.0.", "127.0.0.");

/** Returns the command arguments that run a script from the docs in root's home directory, on machine number `at`. */
function typed(script: string, at: number): string[] {
  return [
    "env",
    `RAFT_HOST=127.0.0.${at + 1}`,
    "bash",
    "--norc",
    "-ec",
    `chmod 700 /root; cd /root\n${local(script)}`,
  ];
}

/** Adapts the manual's shell commands for node A to node B or C, as the manual instructs. */
function forNode(script: string, at: number): string {
  return script.replace(/\bA\b/g, IDS[at]!).replace(`10.0.0.${at + 1}:`, "10.0.0.1:");
}

test.skipIf(whyNoHosts() !== null)(
  "following the manual, three machines are set up with TLS, recover from a lost disk, and do a rolling restart",
  { timeout: 200_000 },
  async ({ sandbox }) => {
    const manual = new Manual(["machines"]);
    const cloud = new Cloud(sandbox, "unused");
    cloud.addCheckout();
    const network = await (await Vpc.open(sandbox)).attach("all", "172.31.28.165");
    const hosts = await Promise.all(IDS.map((id) => Host.boot(sandbox, id, network, cloud)));
    const workstation = new Machine(sandbox, network, []);
    const type = (script: string, at: number) => hosts[at]!.outputOf(...typed(script, at));
    for (const host of hosts) {
      for (const [name, script] of Object.entries(PROGRAMS))
        host.write(`/usr/local/bin/${name}`, `#!/bin/sh\n${script}\n`, 0o755);
    }

    await workstation.type(local(manual.script("2. Create the credentials")));
    expect(manual.text).toContain(`scp ${COPIED.join(" ")} `);
    const [prepare, start] = [manual.script("3. Prepare each machine"), manual.script("4. Start the nodes")];
    for (const at of IDS.keys()) {
      for (const file of COPIED)
        hosts[at]!.write(
          `/root/${basename(file)}`,
          readFileSync(join(workstation.directory, file), "utf8"),
          0o600,
        );
      await type(prepare, at);
      expect(await type(forNode(start, at), at)).not.toMatch(/warning|Before the first start/);
    }
    const check = local(manual.script("5. Check the cluster"));
    const isWhole = async () => (await workstation.type(check)).match(/ (Leader|Follower) /g)?.length === 3;
    await until("a leader and two followers", isWhole);

    await type("systemctl stop raft-lite; rm -r /var/lib/raft-lite/B/*; systemctl start raft-lite", 1);
    await until("B is refused", async () => (await type("journalctl -u raft-lite", 1)).includes("wiped"));
    await type(manual.script("Replace a lost disk"), 1);
    const replace = `echo $$ > pid; exec ${manual.script("Replace a lost disk")}`;
    const byHand = hosts[1]!.spawn(sandbox, "B by hand", ...typed(replace, 1));
    await byHand.line(/Joined the cluster as a voter/);
    await type("kill -INT $(cat pid)", 1);
    expect((await byHand.ended()).code).toBe(0);
    await type(manual.script("Replace a lost disk"), 1);
    expect(manual.left, "blocks that were not run").toEqual([]);

    const upgrading = new Manual(["upgrading"]);
    expect(upgrading.text).toContain(`\`${TRUST}\``);
    const restart = `${TRUST}\n${upgrading.script("Rolling restart").replaceAll("http://", "https://")}`;
    for (const at of IDS.keys()) await type(restart, at);
    const read = `${TRUST}; curl -fsS -H "authorization: Bearer $(cat /etc/raft-lite/token)" 'https://10.0.0.2:8000/v1/kv/greeting?raw'`;
    expect(await type(read, 1)).toBe("hello");
    await until("a leader and two followers", isWhole);
  },
);
