import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { thisInstance } from "../../../../cli/ec2/bundle/this-instance.ts";
import { withDirectory } from "../../../shared/storage/support.ts";
import { IS_WINDOWS } from "../../../support/machine.ts";
import { hasTool } from "../../../support/process/find-tool.ts";
import { BootMachine } from "../support/boot-machine.ts";

/** These tests check what an instance syncs outside its node's data directory. */

describe.runIf(hasTool("strace") && hasTool("mkfs.ext4"))("an instance's scripts", { tags: "long" }, () => {
  /** Returns a machine that lists each start of these programs, and their syncs, in the file `calls`. */
  function tracing(...programs: string[]): BootMachine {
    const machine = new BootMachine(Buffer.alloc(4 << 20));
    const strace = "strace -qq -A -o ~/calls -e signal=none -e trace=fsync,fdatasync,syncfs";
    for (const name of programs)
      machine.replace(name, `echo ${name} >>~/calls; PATH=\${PATH#*:} ${strace} ${name} "$@"`);
    return machine;
  }
  const callsOf = (machine: BootMachine) => machine.shell("cut -d'(' -f1 calls | xargs");

  test("sync a new volume's mark before they format it, and after they clear the mark", () => {
    using machine = tracing("dd", "wipefs", "mkfs.ext4");
    expect(machine.boot().status).toBe(0);
    expect(callsOf(machine)).toMatch(/dd fsync wipefs .*mkfs\.ext4 .* dd fsync$/);
  });

  test("sync a release before it gets its name", () => {
    using machine = tracing("tar", "sync", "mv");
    machine.replace("aws", 'cp ~/bundle.tar.gz "$4"');
    machine.shell("install /dev/null install.sh; tar -czf bundle.tar.gz install.sh; rm calls");
    machine.shell("opt/raft-lite/real-fetch bucket key $(sha256sum <bundle.tar.gz | cut -c-64) region");
    expect(callsOf(machine)).toBe("tar sync syncfs mv");
  });

  test("sync a release's Node before it gets its name", () => {
    using machine = tracing("tar", "sync", "mv");
    machine.replace("aws", 'cp ~/node.tar.gz "$4"');
    const install = machine.add("install.sh", "release");
    machine.shell(`
      install -D bin/mount node/bin/node; tar -czf node.tar.gz node; rm calls
      echo $(uname -m) $(sha256sum <node.tar.gz | cut -c-64) s3://bucket/key >release/node-tarballs`);
    // The release has no program, so the installation ends after this step.
    expect(install().output).toContain("does not run under its Node");
    expect(callsOf(machine)).toBe("tar sync syncfs mv");
  });
});

test.skipIf(IS_WINDOWS)("a new voter durably deletes its permission to reuse a member's id", () =>
  withDirectory(async (directory) => {
    const file = join(directory, "keep-id");
    fs.writeFileSync(file, "B");
    const syncs: object[] = [];
    const fsync = vi.spyOn(fs, "fsyncSync").mockImplementation((fd) => {
      syncs.push({ inode: fs.fstatSync(fd).ino, names: fs.readdirSync(directory) });
    });
    syncBuiltinESMExports();
    onTestFinished(() => {
      fsync.mockRestore();
      syncBuiltinESMExports();
    });
    thisInstance({ RAFT_CLUSTER: "raft", RAFT_ID: "B", AWS_REGION: "us-east-1" }, file)!.onMember();
    expect(syncs).toEqual([{ inode: fs.statSync(directory).ino, names: [] }]);
  }),
);
