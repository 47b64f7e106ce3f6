import { rm } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

const ATTEMPTS = 5;
const RETRY_MS = 200;

/**
 * Removes a lab's temporary directory if possible, and never throws. On Windows, a virus scanner or an exiting node may
 * still hold a file. A tested program may also create files that cannot be removed.
 */
export async function removeScratch(directory: string): Promise<void> {
  // Node's `maxRetries` applies at every level of the tree, so one locked file would cost minutes.
  for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
    try {
      await rm(directory, { recursive: true, force: true });
      return;
    } catch {
      if (attempt < ATTEMPTS) await sleep(RETRY_MS);
    }
  }
}
