import { printable } from "./printable.ts";

/**
 * Prints a warning about suspicious user code or settings. It goes to stderr, because scripts read stdout and an embedding
 * program may have no logger.
 */
export function warn(message: string): void {
  console.warn(printable(`raft-lite: Warning: ${message}`));
}
