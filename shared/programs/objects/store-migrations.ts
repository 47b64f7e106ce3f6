import { RaftLiteError } from "../../errors.ts";
import { isRefusal, refusalError } from "../../protocol/refusal.ts";
import type { CommandOutcome } from "../../replica/requests.ts";
import type { Command } from "../../replica/state-machine/command.ts";
import type { StateMachine } from "../../replica/state-machine/state-machine.ts";
import { TEXT_SCHEMA } from "../../storage/entry.ts";
import { runnerOf } from "../runner-of.ts";
import type { CommandRunner } from "./command-runner.ts";
import { STORE_MIGRATIONS } from "./command-runner.ts";

/**
 * Whether the pending migrations must be committed before a read.
 *
 * Normally a read runs them in memory, and the next command runs them again and stores the result. That is unsafe for a
 * nondeterministic migration, such as one that creates random ids: the stored values would differ from those already read.
 */
export function mustStoreMigrations(machine: StateMachine): boolean {
  return runnerOf(machine)?.migrationsVary() === true;
}

/**
 * Asks the leader to run and commit the pending migrations. Throws the same errors as a command, and `program-too-old` if the
 * leader's program lacks a migration.
 */
export async function storeMigrations(
  runner: CommandRunner,
  execute: (command: Command) => Promise<CommandOutcome>,
): Promise<void> {
  const { result } = await execute({
    schema: TEXT_SCHEMA,
    bytes: new TextEncoder().encode(STORE_MIGRATIONS),
  });
  // Check the state before the result, because another command may have stored the migrations in the meantime.
  if (!runner.migrationsVary()) return;
  if (isRefusal(result)) throw refusalError(result);
  // The command succeeded, but a migration is still pending here, so the leader's program does not have it.
  const message =
    "A migration is not deterministic, so its result must be stored before a read, but the leader's program is too old to do that: finish the deployment";
  throw new RaftLiteError("program-too-old", message, { status: 503, details: { outcome: "none" } });
}
