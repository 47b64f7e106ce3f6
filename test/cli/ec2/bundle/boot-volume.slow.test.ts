import { createCipheriv } from "node:crypto";
import { describe, expect, test } from "vitest";
import { hasTool } from "../../../support/process/find-tool.ts";
import { BootMachine } from "../support/boot-machine.ts";

/** These tests check which data volumes an instance's boot script formats. */

const MIB = 1 << 20;
const ZEROS = Buffer.alloc(4 * MIB);
const NOISE = createCipheriv("aes-128-ctr", Buffer.alloc(16, 7), Buffer.alloc(16)).update(ZEROS);

const lacks = (...tools: string[]): boolean =>
  process.platform !== "linux" || !tools.every((tool) => hasTool(tool));

/** Returns a copy of `content` with hexadecimal bytes at the given offsets. */
function patched(content: Buffer, patches: Record<number, string>): Buffer {
  const copy = Buffer.from(content);
  for (const [offset, bytes] of Object.entries(patches)) copy.write(bytes, Number(offset), "hex");
  return copy;
}

function expectFormatted(machine: BootMachine): void {
  expect(machine.boot()).toEqual({ status: 0, output: expect.stringContaining("making a file system") });
  expect(machine.shell('e2fsck -fn "$volume" >/dev/null 2>&1; blkid -p -s TYPE -o value "$volume"')).toBe(
    "ext4",
  );
}

function expectUnchanged(machine: BootMachine, status: number, output: RegExp): void {
  const before = machine.shell('cksum <"$volume"');
  expect(machine.boot()).toEqual({ status, output: expect.stringMatching(output) });
  expect(machine.shell('cksum <"$volume"')).toBe(before);
}

const expectMounted = (machine: BootMachine): void => expectUnchanged(machine, 0, /^[^\n]* is mounted at /);
const expectRefused = (machine: BootMachine): void => expectUnchanged(machine, 1, /: left as it is; /);

const loseFirstBlock = 'dd if=/dev/zero of="$volume" bs=4K count=1 conv=notrunc';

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

  test.for(["at once", "after an interruption"])(
    "does not format a volume that lost its first block, if it was first mounted %s",
    (when) => {
      using machine = new BootMachine(NOISE);
      if (when !== "at once") {
        machine.replace("mkfs.ext4", 'real "$@"; exit 1');
        expect(machine.boot().status).toBe(1);
        machine.restore("mkfs.ext4");
      }
      expect(machine.boot().status).toBe(0);
      machine.shell(loseFirstBlock);
      expectRefused(machine);
    },
  );

  test.for([
    ["zeros with one other byte", patched(ZEROS, { [MIB - 1]: "01" })],
    ["noise with one sector of zeros", patched(NOISE, { [MIB - 512]: "00".repeat(512) })],
    ["noise, and then zeros", Buffer.from(NOISE).fill(0, MIB / 2)],
    ["zeros, and then noise", Buffer.from(NOISE).fill(0, 0, 4096)],
    [
      "zeros, and a signature at its end",
      patched(ZEROS, { [4 * MIB - 1024]: Buffer.from("Intel Raid ISM Cfg Sig. ").toString("hex") }),
    ],
    ["one random block, repeated", Buffer.alloc(4 * MIB, NOISE.subarray(0, 4096))],
    ["all byte values in turn", Buffer.from(ZEROS.map((_, at) => at))],
    ["less than a MiB of zeros", ZEROS.subarray(0, MIB - 512)],
    ["less than a MiB of noise", NOISE.subarray(0, MIB - 512)],
  ] as const)("refuses a volume that reads as %s", ([, content]) => {
    using machine = new BootMachine(content);
    expectRefused(machine);
  });

  test.for([
    ["at once", "exit 1"],
    ["half way", 'real "$@" | head -n 1024; exit 1'],
  ] as const)("refuses a volume whose read fails %s", ([, failing]) => {
    using machine = new BootMachine(ZEROS);
    machine.replace("od", failing);
    expectRefused(machine);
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
