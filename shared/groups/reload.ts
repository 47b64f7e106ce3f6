import { fieldsOf } from "../util/json.ts";

/**
 * The reason with which a Durable Object aborts after a hot reload (worker/durable-object/claim-storage.ts). Its callers
 * receive this text as the error message.
 */
export const RELOAD_REASON = "Durable Object reset because its class was reloaded";

/** Whether a hot reload ended the RPC. The Durable Object has not failed, but the RPC may have run. */
export function isReload(error: unknown): boolean {
  const { message } = fieldsOf(error);
  return typeof message === "string" && message.includes(RELOAD_REASON);
}

/** Repeats a call once if a hot reload has ended it. `send` must be safe to repeat, and must make a new stub. */
export async function repeatAfterReload<Result>(send: () => PromiseLike<Result>): Promise<Result> {
  try {
    return await send();
  } catch (error) {
    if (!isReload(error)) throw error;
    return await send();
  }
}
