import { spawn } from "node:child_process";
import { once } from "node:events";

/**
 * Kills a running process and its descendants on Windows, which has no process groups or signals. It is asynchronous, because
 * taskkill takes some tenths of a second. Never pass the id of an exited process, because Windows soon reuses process ids.
 */
export async function killWindowsTree(root: number): Promise<void> {
  const child = spawn("taskkill", ["/pid", String(root), "/t", "/f"], { windowsHide: true, stdio: "ignore" });
  await once(child, "exit").catch(() => undefined);
}
