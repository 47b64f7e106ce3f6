import { RELOAD_REASON } from "../../shared/groups/reload.ts";
import type { PlatformState } from "../platform/platform-types.ts";

/** `Symbol.for` keeps this key the same when a hot reload evaluates the module again. */
const ON_RELOAD = Symbol.for("raft-lite.on-reload");

/**
 * Ensures that only one node uses a storage. After a hot reload, Cloudflare's Vite plugin constructs the class again on the
 * same state while the old node runs. Two nodes would corrupt the log.
 *
 * So a second claim calls the first claim's `onReload`, aborts the Durable Object, and does not return. The next event gets
 * a new state, and runs the new code.
 */
export function claimStorage(
  state: PlatformState & { [ON_RELOAD]?: () => void },
  onReload: () => void,
): void {
  if (state[ON_RELOAD] !== undefined) {
    state[ON_RELOAD]();
    state.abort(RELOAD_REASON);
  }
  state[ON_RELOAD] = onReload;
}
