import { describe, expect, test } from "vitest";
import { hasTool } from "../../../support/process/find-tool.ts";
import { BootMachine } from "../support/boot-machine.ts";
import {
  expectMounted,
  expectRefused,
  loseFirstBlock,
  MIB,
  NOISE,
  patched,
  ZEROS,
} from "../support/boot-volumes.ts";

/** These tests check which data volumes an instance's boot script formats. The gate runs those in instance-guards.test.ts. */

const lacks = (...tools: string[]): boolean =>
  process.platform !== "linux" || !tools.every((tool) => hasTool(tool));

function expectFormatted(machine: BootMachine): void {
  expect(machine.boot()).toEqual({ status: 0, output: expect.stringContaining("making a file system") });
  expect(machine.shell('e2fsck -fn "$volume" >/dev/null 2>&1; blkid -p -s TYPE -o value "$volume"')).toBe(
    "ext4",
  );
}

describe.skipIf(lacks("mkfs.ext4", "blkid", "wipefs"))("the boot script", () => {
  test.for([
    ["zeros", ZEROS],
    ["noise", NOISE],
  ] as const)("formats a volume of %s, and only mounts it the next time", ([, content]) => {
    using machine = new BootMachine(content);
    expectFormatted(machine);
    expectMounted(machine);
  });

  test.for([
    ["a partition table", 'PTTYPE="dos"', { 446: "80", 462: "00", 478: "00", 494: "00", 510: "55aa" }],
    ["a file system", 'TYPE="bfs"', { 0: "cefaad1b" }],
    [
      "a RAID member, at the volume's end",
      "raid_member",
      { [4 * MIB - 1024]: Buffer.from("Intel Raid ISM Cfg Sig. ").toString("hex") },
    ],
  ] as const)("formats noise in which blkid sees %s", ([, seen, patches]) => {
    using machine = new BootMachine(patched(NOISE, patches));
    expect(machine.shell('blkid -p "$volume"')).toContain(seen);
    expectFormatted(machine);
  });

  test("leaves no chance signature beside the new file system", () => {
    // The signature of UFS, in a block that mkfs does not write.
    using machine = new BootMachine(patched(NOISE, { [256 * 1024 + 1372]: "54190100" }));
    machine.shell('truncate -s 64M "$volume"');
    expect(machine.shell('blkid -p "$volume"')).toContain('TYPE="ufs"');
    expectFormatted(machine);
  });

  test.for([
    ["before it wrote anything", "exit 1"],
    ["before it wrote the superblock", `real "$@"; ${loseFirstBlock}; exit 1`],
  ] as const)("formats again after mkfs was interrupted %s", ([, interrupted]) => {
    using machine = new BootMachine(NOISE);
    machine.replace("mkfs.ext4", interrupted);
    expect(machine.boot().status).toBe(1);
    machine.restore("mkfs.ext4");
    expectFormatted(machine);
  });

  // The archives hold noise and are written over noise, so that only their headers tell them from a new volume.
  for (const [what, tool, write] of [
    ["a tar archive", "tar", "tar -c data"],
    ["a gzip file", "gzip", "gzip <data"],
    ["an xz file", "xz", "xz -0 <data"],
    ["a zstd file", "zstd", "zstd <data"],
    ["a file that OpenSSL encrypted", "openssl", "openssl enc -aes-256-ctr -pbkdf2 -k secret <data"],
    [
      "a file that GnuPG encrypted",
      "gpg",
      "gpg --batch --no-autostart --s2k-count 65536 --passphrase secret -c <data",
    ],
  ] as const) {
    test.skipIf(lacks(tool))(`refuses a volume that holds ${what}`, () => {
      using machine = new BootMachine(NOISE);
      machine.shell(`tail -c 1200K "$volume" >data; ${write} 1<>"$volume"`);
      expectRefused(machine);
    });
  }

  for (const [what, tool, make] of [
    ["one partition", "sfdisk", "echo , | sfdisk"],
    ["four partitions", "sfdisk", "printf '%s\\n' ,1M ,1M ,1M , | sfdisk"],
    ["a GUID partition table", "sfdisk", "echo , | sfdisk --label gpt"],
    [
      "a LUKS header",
      "cryptsetup",
      "echo secret | cryptsetup luksFormat --type luks1 --pbkdf-force-iterations 1000",
    ],
  ] as const) {
    test.skipIf(lacks(tool))(`refuses a volume of noise that was given ${what}`, () => {
      using machine = new BootMachine(Buffer.concat([NOISE, NOISE]));
      machine.shell(`${make} "$volume"`);
      expectRefused(machine);
    });
  }

  test.skipIf(lacks("mkfs.xfs"))("mounts an XFS, and refuses one that lost its first block", () => {
    using machine = new BootMachine(NOISE);
    machine.shell('truncate -s 300M "$volume"; mkfs.xfs -qK "$volume"');
    expectMounted(machine);
    machine.shell(loseFirstBlock);
    expectRefused(machine);
  });
});
