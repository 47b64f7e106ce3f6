import { answerCalls } from "./child.ts";
import type { Route } from "./relay.ts";
import { openRelay } from "./relay.ts";

/** Runs the delaying proxies in a separate process, so that no other work delays their timers. */

export const relays = {
  /** Paths are relative to `directory`, because a Unix socket's path has about 100 bytes at most. */
  async open(directory: string, routes: readonly Route[]): Promise<void> {
    process.chdir(directory);
    await Promise.all(routes.map(openRelay));
  },
};
answerCalls(relays);
