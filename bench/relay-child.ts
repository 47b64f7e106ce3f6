import { answerCalls } from "./child.ts";
import type { Route } from "./relay.ts";
import { openRelay } from "./relay.ts";

/** Relays in a process of their own, where no other work holds up their timers. */

export const relays = {
  /** Paths are relative to `directory`, because a Unix socket's path has about 100 bytes at most. */
  async open(directory: string, routes: readonly Route[]): Promise<void> {
    process.chdir(directory);
    await Promise.all(routes.map(openRelay));
  },
};
answerCalls(relays);
