import { readFileSync } from "node:fs";
import { expect } from "vitest";
import { test } from "../../support/process/sandbox-test.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { Cloud } from "./support/cloud.ts";
import { Host } from "./support/host.ts";
import { Vpc } from "./support/vpc.ts";

/** Settings without a namespace, which systemd or Debian's sysctl.d sets at boot. */
const SETTINGS = [
  "kernel/pid_max",
  "kernel/core_pattern",
  "fs/file-max",
  "fs/nr_open",
  "fs/protected_regular",
];
const readSettings = () => SETTINGS.map((name) => readFileSync(`/proc/sys/${name}`, "utf8"));

test.skipIf(whyNoHosts() !== null)(
  "a host leaves this machine's kernel settings alone",
  async ({ sandbox }) => {
    const before = readSettings();
    const network = await (await Vpc.open(sandbox)).attach("A", "172.31.28.165");
    const host = await Host.boot(sandbox, "A", network, new Cloud(sandbox, "unused"));
    expect(readSettings()).toEqual(before);
    for (const path of ["/proc/sys", "/sys"])
      expect(await host.outputOf("findmnt", "-no", "VFS-OPTIONS", "-T", path), path).toMatch(/^ro,/);
    const privileges = await host.outputOf("systemd-run", "--quiet", "--pipe", "setpriv", "--dump");
    expect(privileges).toContain("sys_admin");
    expect(privileges).not.toMatch(/sys_module|sys_time|audit_control/);
  },
);
