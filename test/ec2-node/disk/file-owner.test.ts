import { execFileSync } from "node:child_process";
import { chmodSync, chownSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import { withDirectory } from "../../shared/storage/support.ts";

const NOBODY = 65534;
const STORAGE = ["ec2-node/disk/storage.ts", "openNodeStorage('data')"] as const;

test.skipIf(process.getuid?.() !== 0).for([
  ["data", 0o700, ...STORAGE],
  ["data/raft.sqlite", 0o644, ...STORAGE],
  ["data/raft.sqlite", 0o600, ...STORAGE],
  ["data/raft.sqlite-wal", 0o644, ...STORAGE],
  ["secret", 0o600, "cli/support/arguments/secrets.ts", "readCredentialFile('--secret-file', 'secret')"],
  ["key", 0o600, "ec2-node/tls/pem-files.ts", "readPem('--tls-key', 'key')"],
  ["log", 0o644, "cli/node/audit-log.ts", "AuditLog.open('log', { dataDirectory: 'data' })"],
] as const)("the error for root's %s names its owner (%#)", { tags: "long" }, ([name, mode, module, call]) =>
  withDirectory(async (cwd) => {
    await openNodeStorage(join(cwd, "data")).close();
    for (const own of [".", "data", "data/raft.sqlite"]) chownSync(join(cwd, own), NOBODY, NOBODY);
    if (name !== "data") writeFileSync(join(cwd, name), "", { flag: "a" });
    chownSync(join(cwd, name), 0, 0);
    chmodSync(join(cwd, name), mode);
    const code = `const module = await import("${new URL(`../../../${module}`, import.meta.url)}");
      process.setgroups([]); process.setgid(${NOBODY}); process.setuid(${NOBODY});
      try { await module.${call}; } catch (error) { console.log(error.message); }`;
    const output = execFileSync(process.execPath, ["--input-type=module", "-e", code], {
      cwd,
      encoding: "utf8",
    });
    expect(output).toContain(`${name} belongs to root`);
  }),
);
