import { chmodSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import { IS_WINDOWS } from "../../support/machine.ts";
import { test } from "../../support/process/sandbox-test.ts";

const modeOf = (path: string) => statSync(path).mode & 0o7777;

test.skipIf(IS_WINDOWS).for([
  ["an existing directory is closed", 0o755, 0o700],
  ["a directory of a group is closed", 0o2770, 0o2700],
  ["a directory like /tmp stays open", 0o1777, 0o1777],
] as const)("%s, and its files are closed", { tags: "long" }, async ([, before, after], { sandbox }) => {
  const directory = sandbox.folder("data");
  const files = () => readdirSync(directory).map((name) => join(directory, name));
  // The second start finds the files as an earlier release has left them.
  for (let start = 0; start < 2; start++) {
    chmodSync(directory, before);
    for (const file of files()) chmodSync(file, 0o644);
    const storage = openNodeStorage(directory);
    const modes = files()
      .filter((file) => file.includes(".sqlite"))
      .map(modeOf);
    await storage.close();
    expect([modeOf(directory), ...modes]).toEqual([after, 0o600, 0o600]);
  }
});
