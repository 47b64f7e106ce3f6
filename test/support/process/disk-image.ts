import { execFileSync, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { until } from "../until.ts";
import { hasTool } from "./find-tool.ts";
import type { Sandbox } from "./sandbox.ts";

/** Keeps ext4 from saving what was not synced: by default it commits every 5 s, and flushes a file that replaces another. */
const MOUNT_OPTIONS = "loop,commit=3600,noauto_da_alloc,noinit_itable,noatime";

function run(command: string, ...args: string[]): string {
  return execFileSync(command, args, { encoding: "utf8", stdio: "pipe" }).trim();
}

/** Whether this user may mount an image through a loop device. */
export function canMountImages(): boolean {
  if (process.platform !== "linux" || process.getuid?.() !== 0) return false;
  if (!hasTool("mkfs.ext4") || !hasTool("mount")) return false;
  const directory = mkdtempSync(join(tmpdir(), "raft-lite-image-"));
  const trial = "mkfs.ext4 -q image 4M && mkdir disk && mount -o loop image disk && umount disk";
  const { status } = spawnSync("sh", ["-c", trial], { cwd: directory });
  rmSync(directory, { recursive: true });
  return status === 0;
}

/** An ext4 file system in a file. The file has only what the kernel has sent to the device, not its page cache. */
export class DiskImage {
  readonly directory: string;
  readonly #image: string;

  constructor(sandbox: Sandbox, name: string) {
    this.directory = sandbox.folder(name);
    this.#image = `${this.directory}.img`;
    run("mkfs.ext4", "-q", this.#image, "1G");
    this.#mount();
    sandbox.atEnd(() => spawnSync("umount", ["--lazy", this.directory]));
  }

  /** Makes renames and deletions durable, but not unsynced data. Any program's fsync has that effect. */
  commitJournal(): void {
    writeFileSync(join(this.directory, randomUUID()), "x", { flush: true });
  }

  /** Drops everything that has not reached the device, and mounts the rest. No process may have a file open. */
  async cutPower(): Promise<void> {
    const device = basename(run("findmnt", "--noheadings", "--output=SOURCE", this.directory));
    const activity = () => readFileSync(`/sys/block/${device}/stat`, "utf8");
    const copy = `${this.#image}.copy`;
    // A copy that overlaps the kernel's writeback could hold a state that the device never had.
    await until("the image is copied while its device is idle", () => {
      const before = activity();
      run("cp", "--sparse=always", this.#image, copy);
      return activity() === before;
    });
    await until("the image is unmounted", () => run("umount", this.directory));
    renameSync(copy, this.#image);
    this.#mount();
  }

  #mount(): void {
    run("mount", "-o", MOUNT_OPTIONS, this.#image, this.directory);
  }
}
