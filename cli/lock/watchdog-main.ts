import { ProcessTree } from "../support/process/process-tree.ts";
import type { KillOrder } from "./lock-watchdog.ts";

/** The process that `startWatchdog` starts. */

let tree: ProcessTree | undefined;
let timer: NodeJS.Timeout | undefined;

async function kill(): Promise<void> {
  await tree?.end(0);
  process.exit();
}

process.on("disconnect", kill);
process.on("message", ({ pid, at }: KillOrder) => {
  tree ??= new ProcessTree(pid);
  clearTimeout(timer);
  timer = setTimeout(kill, Math.max(0, at - Date.now()));
});
process.send?.("ready");
