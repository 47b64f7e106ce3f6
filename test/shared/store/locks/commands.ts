import type { Command } from "../../../../shared/replica/state-machine/command.ts";
import { SESSION_SCHEMA } from "../../../../shared/storage/entry.ts";
import type { SessionCommand, SessionTerms } from "../../../../shared/store/commands/session-command.ts";
import { encodeSessionCommand } from "../../../../shared/store/commands/session-command.ts";
import type { TransactionStep, Verb } from "../../../../shared/store/commands/transaction.ts";
import { encodeTransaction, TRANSACTION_SCHEMA } from "../../../../shared/store/commands/transaction.ts";
import { utf8 } from "../text.ts";

export const sessionId = (number: number): string =>
  `00000000-0000-0000-0000-${String(number).padStart(12, "0")}`;
export const ONE: string = sessionId(1);
export const TWO: string = sessionId(2);

export function sessionCommand(command: SessionCommand): Command {
  return { schema: SESSION_SCHEMA, bytes: encodeSessionCommand(command) };
}

export function create(id: string, terms: Partial<SessionTerms> = {}): Command {
  const texts = { id, name: "", node: "", owner: "", ttl: "" };
  return sessionCommand({
    type: "create",
    session: { ...texts, ttlMs: 0, lockDelayMs: 0, behavior: "release", ...terms },
  });
}

export const destroy = (id: string): Command => sessionCommand({ type: "destroy", id });
export const expire = (...timers: string[]): Command => sessionCommand({ type: "expire", timers });

export function step(verb: Verb, key: string, rest: Partial<TransactionStep> = {}): TransactionStep {
  return { verb, key, value: utf8("v"), flags: 0, index: 0, session: "", ...rest };
}

export function transaction(...steps: TransactionStep[]): Command {
  return { schema: TRANSACTION_SCHEMA, bytes: encodeTransaction(steps) };
}

export const acquire = (key: string, session: string): Command => transaction(step("lock", key, { session }));
