import { fieldsOf } from "../util/json.ts";

/** The reason of an object's abort after a hot reload (worker/durable-object/claim-storage.ts). Its callers get it as the error's message. */
export const RELOAD_REASON = "Durable Object reset because its class was reloaded";

/** Whether a hot reload has ended the call. The object has not failed, but the call may have run. */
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
