import { printable } from "./printable.ts";

/** Warns about a doubtful program or setting. It goes to stderr, because scripts read stdout and a program may have no log. */
export function warn(message: string): void {
  console.warn(printable(`raft-lite: Warning: ${message}`));
}
