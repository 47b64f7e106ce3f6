import type { AuditedAction } from "../../shared/http/context.ts";
import { jsonText, publicError } from "../../shared/http/reply.ts";
import { isRefusal } from "../../shared/protocol/refusal.ts";
import type { CommandOutcome } from "../../shared/replica/requests.ts";
import { SESSION_SCHEMA, TEXT_SCHEMA } from "../../shared/storage/entry.ts";
import { OPERATIONS_SCHEMA } from "../../shared/store/commands/operations.ts";
import { decodeOperations } from "../../shared/store/commands/placed-operations.ts";
import type { BatchResult } from "../../shared/store/commands/results.ts";
import { decodeSessionCommand } from "../../shared/store/commands/session-command.ts";
import { parseCommand } from "../../shared/store/commands/text-commands.ts";
import type { TransactionResult, Verb } from "../../shared/store/commands/transaction.ts";
import { decodeTransaction, TRANSACTION_SCHEMA } from "../../shared/store/commands/transaction.ts";

/** The lines of the audit log. They use no text of a command or an error, because either may contain a value. */

export interface AuditSource {
  readonly node: string;
  readonly token: string;
  readonly from: string;
}

const OP_OF_VERB: Partial<Record<Verb, string>> = {
  set: "put",
  cas: "put",
  lock: "lock",
  unlock: "unlock",
  delete: "delete",
  "delete-cas": "delete",
  "delete-tree": "delete-prefix",
};

/** The outcome of a request that only repeated an idempotency key. */
const REPLAYED = { outcome: "none", replayed: true };

export function completedLine(
  source: AuditSource,
  action: AuditedAction,
  value: unknown,
  isReplay = false,
): string {
  if (!("bytes" in action)) return line(source, { outcome: "applied" }, [{ ...action, ok: true }]);
  const { index, result } = value as CommandOutcome;
  const none = isReplay ? REPLAYED : { outcome: "none" };
  if (isRefusal(result)) return line(source, { ...none, index, code: result.refused }, opsOf(action));
  if (!isReplay) return line(source, { outcome: "applied", index }, opsOf(action, result));
  // A replay has changed nothing, so it has no `"ok":true`. It still shows that a precondition of the first attempt failed.
  const ops = opsOf(action, result).map((op) => ({ ...op, ok: op.ok && undefined }));
  return line(source, { ...none, index }, ops);
}

export function failedLine(source: AuditSource, action: AuditedAction, error: unknown): string {
  const { code, status, details } = publicError(error);
  if (code === "result-lost") return line(source, { ...REPLAYED, code }, opsOf(action));
  const isNone = status < 500 || details.outcome === "none";
  const outcome = details.applied === true && !isNone ? "applied" : isNone ? "none" : "unknown";
  return line(source, { outcome, code }, opsOf(action));
}

function line(source: AuditSource, result: object, ops: object[]): string {
  const { node, token, from } = source;
  return `${jsonText({ time: new Date().toISOString(), node, token, from, ...result, ops })}\n`;
}

/** Without a `result`, the operations have no `ok`. */
function opsOf(action: AuditedAction, result?: unknown): Record<string, unknown>[] {
  if (!("bytes" in action)) return [action];
  const { schema, bytes } = action;
  const isKnown = result !== undefined;
  switch (schema) {
    case TEXT_SCHEMA: {
      const { verb, key } = parseCommand(new TextDecoder().decode(bytes));
      return [{ op: verb === "DEL" ? "delete" : "put", key, ok: isKnown ? result !== false : undefined }];
    }
    case TRANSACTION_SCHEMA: {
      const ok = isKnown ? (result as TransactionResult).errors.length === 0 : undefined;
      return decodeTransaction(bytes).flatMap(({ verb, key }) =>
        OP_OF_VERB[verb] ? { op: OP_OF_VERB[verb], key, ok } : [],
      );
    }
    case SESSION_SCHEMA: {
      const command = decodeSessionCommand(bytes);
      const session =
        command.type === "create" ? command.session.id : (command as { readonly id: string }).id;
      return [{ op: `${command.type}-session`, session, ok: isKnown || undefined }];
    }
    case OPERATIONS_SCHEMA:
      return decodeOperations(bytes).operations.map((operation, at) => ({
        op: operation.type === "delete" && operation.recurse ? "delete-prefix" : operation.type,
        key: operation.key,
        ok: (result as BatchResult | undefined)?.results[at]?.ok,
      }));
    default:
      return [];
  }
}
