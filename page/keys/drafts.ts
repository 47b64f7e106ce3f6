import type { KeyPreview } from "../../shared/http/observe/observe-reply.ts";
import type { Editable } from "./escapes.ts";

/** An unsaved text. It keeps the escapes and line ends of the value that it began with. */
export interface KeyDraft extends Editable {
  /** The stored key that the text would replace. A new key has none. */
  readonly read?: KeyPreview;
  /** The key has changed since the typing began, and `read` is the newer one. */
  readonly hasConflict?: boolean;
}

/** The drafts, by the id of their text box. Only Cancel or a successful change removes a draft. */
export const drafts: Map<string, KeyDraft> = new Map();

/** Moves a draft onto the key as it is stored now. A deleted key gets the index 0, so that Save creates it. */
export function rebase(box: string, stored: KeyPreview | undefined): void {
  const draft = drafts.get(box);
  if (draft?.read === undefined || draft.read.modifyIndex === stored?.modifyIndex) return;
  const read = stored ?? { key: draft.read.key, value: "", bytes: 0, flags: 0, modifyIndex: 0 };
  drafts.set(box, { ...draft, read, hasConflict: true });
}
