import { spawn, spawnSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, rmdirSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hasTool } from "./find-tool.ts";
import type { Running } from "./running.ts";
import type { Sandbox } from "./sandbox-test.ts";

/** Whether strace is there and may attach to this user's processes. */
export async function canInject(): Promise<boolean> {
  if (!hasTool("strace")) return false;
  const target = spawn("sleep", ["60"], { stdio: "ignore" });
  const strace = spawn("strace", [...straceArgs("error=EIO"), "-p", String(target.pid)]);
  try {
    return await new Promise((resolve) => {
      strace.stderr.on("data", (text) => resolve(/attached/.test(text)));
      strace.on("error", () => resolve(false));
      strace.on("close", () => resolve(false));
    });
  } finally {
    strace.kill("SIGKILL");
    target.kill("SIGKILL");
  }
}

function straceArgs(fault: string): string[] {
  return ["-f", "-e", "trace=fdatasync", "-e", `inject=fdatasync:${fault}`];
}

/** Injects `fault` into every sync of a running process (strace's `inject`), until the returned strace is killed. */
export async function injectSyncs(sandbox: Sandbox, target: Running, fault: string): Promise<Running> {
  const args = [...straceArgs(fault), "-p", String(target.pid)];
  const strace = sandbox.run(`strace of ${target.name}`, "strace", args);
  await strace.line(/attached/);
  return strace;
}

/** Whether this user may mount file systems. */
export function canMount(): boolean {
  const directory = mkdtempSync(join(tmpdir(), "raft-lite-mount-"));
  const mounted = hasTool("mount", ["-t", "tmpfs", "-o", "size=64k", "tmpfs", directory]);
  if (mounted) spawnSync("umount", [directory]);
  rmdirSync(directory);
  return mounted;
}

export interface SmallDisk {
  resize(size: string): void;
}

/** Mounts a tmpfs of the given size at `directory`. */
export function mountSmallDisk(sandbox: Sandbox, directory: string, size: string): SmallDisk {
  const mount = (options: string) => {
    const { status, stderr } = spawnSync("mount", ["-t", "tmpfs", "-o", options, "tmpfs", directory]);
    if (status !== 0) throw new Error(`mount: ${stderr}`);
  };
  mount(`size=${size},mode=700`);
  sandbox.atEnd(() => spawnSync("umount", ["-l", directory]));
  return { resize: (larger) => mount(`remount,size=${larger}`) };
}

/** Makes a file longer until its file system is full. */
export function fillUp(path: string): void {
  const file = openSync(path, "a");
  try {
    for (;;) writeSync(file, Buffer.alloc(1 << 16));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOSPC") throw error;
  } finally {
    closeSync(file);
  }
}
