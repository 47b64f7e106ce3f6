import { RaftLiteError } from "../../errors.ts";
import type { CommandResult } from "../commands/results.ts";
import { showValue } from "../commands/results.ts";
import type { ByteRange, Command } from "../commands/text-commands.ts";
import { parseCommand } from "../commands/text-commands.ts";
import type { KeySpace } from "../key-space/key-space.ts";
import { extraAfterPut } from "../keys/key-extra.ts";
import { isAbsent } from "../keys/key-state.ts";
import { compareBytes } from "../keys/keys.ts";
import { putIfChanged } from "./put-if-changed.ts";

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Applies the text command in the body of entry `revision`. `skipsUnchanged`: setting a key to its current value changes
 * nothing. Throws like `parseCommand`, before it changes anything.
 */
export function applyText(
  space: KeySpace,
  revision: number,
  body: Uint8Array,
  skipsUnchanged: boolean,
): CommandResult {
  const command = parseBody(body);
  const { key } = command;
  switch (command.verb) {
    case "GET": {
      // GET is handled because a log entry may contain it, although clients' reads do not go through the log.
      const found = space.read(key);
      return found === null ? null : showValue(found.value);
    }
    case "DEL": {
      const record = space.find(key);
      if (isAbsent(record)) return 0;
      space.staged.delete(revision, record);
      space.commit(revision);
      return 1;
    }
    case "CAS": {
      const found = space.read(key);
      if (found === null || compareBytes(found.value, slice(body, command.expected)) !== 0) return false;
      put(space, revision, body, command, skipsUnchanged);
      return true;
    }
    case "SET":
      put(space, revision, body, command, skipsUnchanged);
      return "OK";
  }
}

function put(
  space: KeySpace,
  revision: number,
  body: Uint8Array,
  { key, value: { offset, length } }: Extract<Command, { value: ByteRange }>,
  skipsUnchanged: boolean,
): void {
  const record = space.find(key);
  if (skipsUnchanged) putIfChanged(space, revision, record, body, offset, length, 0, extraAfterPut(record));
  else space.staged.put(revision, record, body, offset, length, 0, null);
  space.commit(revision);
}

/**
 * Parses a command from the log. Rejects surrounding whitespace, because `parseCommand` computes value offsets in the
 * trimmed text, and the caller uses them as offsets in `body`.
 */
function parseBody(body: Uint8Array): Command {
  let text: string;
  try {
    text = decoder.decode(body);
  } catch {
    throw new RaftLiteError("bad-command", "the command is not UTF-8", { status: 400 });
  }
  const command = parseCommand(text);
  if (command.text.length === text.length) return command;
  throw new RaftLiteError("bad-command", "the command has space around it", { status: 400 });
}

function slice(body: Uint8Array, range: ByteRange): Uint8Array {
  return body.subarray(range.offset, range.offset + range.length);
}
