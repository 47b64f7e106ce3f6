import { expect } from "vitest";
import { createCa, issueCertificate } from "../../../cli/certs/issue.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { Cloud } from "./support/cloud.ts";
import { Host } from "./support/host.ts";
import { Vpc } from "./support/vpc.ts";

/** An awkward path: only root may enter it, and it has characters that are special in a systemd unit. */
const PLACE = `/root/a b:%h \${X} "c" 'd';`;
const UNIT = "/etc/systemd/system/raft-lite.service";
const NODE_URL = "https://127.0.0.1:8000";
const TLS = "--tls-cert keys/cert --tls-key keys/key --tls-ca keys/ca";

test.skipIf(whyNoHosts() !== null)(
  "a generated systemd unit runs with TLS, reloads its token, survives kill -9, and stops once the member is removed",
  async ({ sandbox }) => {
    const cloud = new Cloud(sandbox, "unused");
    cloud.addCheckout();
    const host = await Host.boot(
      sandbox,
      "A",
      await (await Vpc.open(sandbox)).attach("A", "172.31.28.165"),
      cloud,
    );
    const journal = host.spawn(
      sandbox,
      "journal",
      "journalctl",
      "--follow",
      "--lines=all",
      "--output=cat",
      "--unit=raft-lite",
    );
    const shell = (script: string) => host.outputOf("sh", "-ec", `cd "$0"; ${script}`, PLACE);
    const shown = async (name: string) =>
      (await shell(`systemctl show --value --property=${name} raft-lite`)).trim();
    const ask = (token: string, path: string, flags = "") =>
      until(path, () =>
        shell(
          `curl -sS --cacert keys/ca --fail-with-body -H 'authorization: Bearer ${token}' ${flags} '${NODE_URL}/v1/${path}'`,
        ),
      );
    const ca = await createCa();
    const files = { ...(await issueCertificate(ca, ["127.0.0.1"], 30)), ca: ca.cert };
    for (const [name, text] of Object.entries(files)) host.write(`${PLACE}/keys/${name}`, text, 0o600);
    host.write(`${PLACE}/keys/token`, "first\n", 0o600);
    host.write(`${PLACE}/private`, "");
    await shell("chmod 700 /root; cp -r /srv/cloud/checkout .");

    const program = "/srv/node checkout/bin/raft-lite.js";
    const said = await shell(
      `${program} service --id A ${TLS} --token-file keys/token --trace '/var/lib/a \\n%h' > ${UNIT}`,
    );
    const [heading, ...commands] = said.split("\n");
    expect(heading).toBe("Before the first start, run:");
    await shell(commands.join("\n"));
    expect(await shell(`systemd-analyze verify --man=no ${UNIT}`)).toBe("");
    await shell("systemctl enable --now raft-lite");
    expect(await ask("first", "kv/key", "-X PUT -d kept")).toBe("true");
    await until("it records", async () => (await shell("ls '/var/lib/a \\n%h'")) !== "");
    const pid = await shown("MainPID");
    expect(await shell(`ls "/proc/${pid}/root$0"`)).toBe("checkout\nkeys\n");
    expect(await shell("stat -c %U .raft-lite/A/raft.sqlite")).toBe("raft-lite\n");

    await shell("cp -p keys/token keys/new; echo second > keys/new; mv keys/new keys/token");
    expect(await ask("second", "kv/key?raw")).toBe("kept");
    expect(await shown("MainPID")).toBe(pid);

    await shell("systemctl kill --signal=KILL raft-lite");
    expect(await ask("second", "kv/key?raw")).toBe("kept");

    const hasEnded = async () => (await shown("ActiveState")) === "inactive";
    host.spawn(
      sandbox,
      "B",
      "sh",
      "-c",
      `cd "$0"; exec ${program} node --id B ${TLS} --port 8001 --join ${NODE_URL} --replace A`,
      PLACE,
    );
    await until("A has ended", hasEnded);
    await shell("systemctl start raft-lite");
    await until("A has ended again", hasEnded);
    await until(
      "A has said why",
      () => journal.lines.filter((line) => line.includes("was removed from its cluster")).length === 2,
    );
  },
);
