import type { SeenNode } from "../seen-node.ts";
import type { KeyChange } from "./change-key.ts";
import { changeKey } from "./change-key.ts";
import { keyText } from "./escapes.ts";

/** A write from the key editor, and its result. */
export interface Write {
  readonly key: string;
  readonly at: number;
  state: "pending" | "done" | "refused" | "unknown";
  text: string;
}

/** The writes that the Keys tab reports, oldest first. They outlive their editors. */
export const writes: Set<Write> = new Set();

/** Sends a change and records its result. `verb` reports its success, as in `Saved`. Resolves with null if an earlier write of the key is still pending. */
export async function write(
  node: SeenNode | undefined,
  change: KeyChange,
  verb: string,
): Promise<Write | null> {
  const { key, value } = change;
  if ([...writes].some((one) => one.key === key && one.state === "pending")) return null;
  const name = keyText(key);
  const text = `${name} · Waiting for a majority… The write may still happen, even if you cancel.`;
  const own: Write = { key, at: Date.now(), state: "pending", text };
  drop((one) => one.state === "done" || (one.state === "refused" && [key, ""].includes(one.key)));
  writes.add(own);
  const failure = await changeKey(node, change);
  own.state = failure === null ? "done" : failure.isCertain ? "refused" : "unknown";
  if (failure === null) own.text = `${verb} ${name}.`;
  else if (failure.isCertain)
    own.text = `${name && `${name} · `}Not ${value === null ? "deleted" : "saved"}: ${failure.cause}.`;
  else
    own.text = `${name} · Outcome unknown: ${failure.cause}. The write may have happened, or may still happen.`;
  // A refusal does not settle an earlier write of unknown outcome: that write may be what changed the key.
  if (own.state !== "refused") drop((one) => one.key === key && one !== own);
  return own;
}

function drop(isOutdated: (one: Write) => boolean): void {
  for (const one of writes) if (isOutdated(one)) writes.delete(one);
}
