/**
 * This module is preloaded into a node. On SIGUSR2 it writes the CPU time of the event loop's longest turn since the previous
 * signal, in milliseconds, to the file `turn-PID` in the working directory. Short turns within one interval count as one.
 */
import { writeFileSync } from "node:fs";

const INTERVAL_MS = 5;

let previousUs = 0;
let longestUs = 0;

function sample(): void {
  const { user, system } = process.threadCpuUsage();
  longestUs = Math.max(longestUs, user + system - previousUs);
  previousUs = user + system;
}

setInterval(sample, INTERVAL_MS).unref();
process.on("SIGUSR2", () => {
  sample();
  writeFileSync(`turn-${process.pid}`, String(longestUs / 1000));
  longestUs = 0;
});
