import type { HistoryRecord } from "../../checkers/history.ts";
import type { CommittedCommand, CommittedLog } from "../../invariants/committed-log.ts";
import type { LockOperation } from "./operation.ts";
import { readCommand, toLockOperation } from "./operation.ts";
import { ReferenceLocks } from "./reference.ts";

type LockRecord = HistoryRecord<LockOperation>;

/** The state after a command. It lasts until the next command. */
interface LockStateVersion {
  readonly index: number;
  readonly state: ReferenceLocks;
}

const decoder = new TextDecoder();
/** The response fields that are compared with the reference model: all fields except error messages. */
const COMPARED = [
  ...["rows", "errors", "token", "position", "code", "refused", "sessions", "taken"],
  ...[
    "key",
    "value",
    "flags",
    "exactFlags",
    "createRevision",
    "modifyRevision",
    "version",
    "session",
    "lockIndex",
  ],
];

/**
 * Checks that a history of sessions and transactions is linearizable in log order. Returns a description of the violation,
 * or null. Each command must return the reference model's result, and must commit between its request and its response. Each
 * read must return a state that was the newest committed state at some time during the read.
 */
export function compareWithReference(
  history: readonly LockRecord[],
  { commands }: CommittedLog,
): string | null {
  const versions: LockStateVersion[] = [{ index: 0, state: new ReferenceLocks() }];
  for (const command of commands) {
    const { index, level, result } = command;
    const request = readCommand(command);
    const state = versions.at(-1)!.state.copy();
    const wrong = differs(result, [state.execute(request, index, level)]);
    if (wrong !== null) return `entry ${index}, ${toLockOperation(request).name}, ${wrong}`;
    versions.push({ index, state });
  }
  for (const record of history) {
    const { operation, client, node } = record;
    const wrong = misanswered(record, commands, versions);
    if (wrong !== null) return `${operation.name} of client ${client} at ${node} ${wrong}`;
  }
  return null;
}

function misanswered(
  { operation, outcome, committedBefore, committedAfter }: LockRecord,
  commands: readonly CommittedCommand[],
  versions: readonly LockStateVersion[],
): string | null {
  if (outcome.type !== "ok") return null;
  const isMeanwhile = ({ index }: { index: number }) => index > committedBefore && index <= committedAfter;
  if (operation.type === "read") {
    const possible = [
      versions.findLast(({ index }) => index <= committedBefore)!,
      ...versions.filter(isMeanwhile),
    ];
    return differs(
      outcome.result,
      possible.map(({ state }) => state.execute(operation.request)),
    );
  }
  const command = commands.find(({ index }) => index === outcome.index);
  if (command === undefined || !isMeanwhile(command) || Buffer.compare(command.bytes, operation.bytes) !== 0)
    return `was not committed as entry ${outcome.index} while its client waited`;
  return differs(outcome.result, [command.result]);
}

function differs(reported: unknown, possible: readonly unknown[]): string | null {
  const texts = new Set(possible.map(asText));
  return texts.has(asText(reported))
    ? null
    : `gave ${asText(reported)}, the reference ${[...texts].join(" or ")}`;
}

function asText(answer: unknown): string {
  const { rows } = answer as { rows?: readonly { value: Uint8Array }[] };
  const readable = rows?.map((row) => ({ ...row, value: decoder.decode(row.value) }));
  return JSON.stringify(readable ? { ...(answer as object), rows: readable } : answer, COMPARED);
}
