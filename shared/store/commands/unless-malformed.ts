import { RaftLiteError } from "../../errors.ts";

/** Returns what `decode` finds in a command, or nothing if the command is malformed. Such a command changes no key. */
export function unlessMalformed<Item>(decode: () => readonly Item[]): readonly Item[] {
  try {
    return decode();
  } catch (error) {
    if (error instanceof RaftLiteError && error.status < 500) return [];
    throw error;
  }
}
