import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { hasTool } from "../../../support/process/find-tool.ts";

/** The programs needed to run isolated hosts. `TRIALS` checks the permissions to use them. */
const PROGRAMS = [
  "ip",
  "nft",
  "unshare",
  "nsenter",
  "losetup",
  "mkfs.ext4",
  "blkid",
  "wipefs",
  "curl",
  "/lib/systemd/systemd",
];

/** Commands that test the required permissions. Each leaves nothing behind when it exits. */
const TRIALS = [
  "unshare --net --mount --pid --fork --uts --ipc --cgroup true",
  "unshare --net nft add table inet raft_lite_test",
  "unshare --net ip link add br0 type bridge",
  "unshare --mount sh -c 'mount -t tmpfs t /mnt && cd /mnt && mkdir u w r && mount -t overlay -o lowerdir=/,upperdir=u,workdir=w o r'",
  "unshare --mount --pid --fork sh -c 'mount -t proc p /mnt && mount -t sysfs -o ro s /mnt && mount -t devpts -o newinstance d /mnt'",
  "file=$(mktemp) && truncate -s 1M $file && device=$(losetup --find --show $file) && rm $file && losetup --detach $device",
  "directory=$(mktemp --directory) && mknod $directory/device b 7 0 && rm -r $directory",
];

/** Returns why this machine cannot run isolated hosts, or null if it can. */
export function whyNoHosts(): string | null {
  if (process.platform !== "linux") return "this is no Linux";
  if (process.getuid?.() !== 0) return "this user is not root";
  const missing = PROGRAMS.filter((name) => !hasTool(name));
  if (missing.length > 0) return `no ${missing.join(", no ")}`;
  for (const trial of TRIALS) {
    const { status, stderr } = spawnSync("sh", ["-c", trial], { encoding: "utf8" });
    if (status !== 0) return `not allowed: ${trial} (${stderr.trim()})`;
  }
  return readFileSync("/proc/self/cgroup", "utf8").trim() === "" ? "no control groups" : null;
}
