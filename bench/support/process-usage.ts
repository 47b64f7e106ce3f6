import { readFileSync } from "node:fs";

/** The length of a clock tick in /proc. USER_HZ is 100 on every Linux that Node runs on. */
const TICK_US = 10_000;

/** User and system time of a process since its start, all its threads, in microseconds (proc(5)). Linux only. */
export function cpuUsOf(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
  // Skip the process name, which is in parentheses and may contain any character.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) * TICK_US;
}

/** The time that a process's main thread has spent on a CPU, in milliseconds (the kernel's sched-stats.rst). Linux only. */
export function mainThreadMsOf(pid: number): number {
  return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, "latin1"), 10) / 1e6;
}

/** Resident memory of a process in bytes: now, and its peak. */
export function memoryOf(pid: number): { readonly now: number; readonly most: number } {
  const status = readFileSync(`/proc/${pid}/status`, "latin1");
  const kib = (name: string) => Number(new RegExp(`^${name}:\\s+(\\d+) kB`, "m").exec(status)?.[1]) * 1024;
  return { now: kib("VmRSS"), most: kib("VmHWM") };
}
