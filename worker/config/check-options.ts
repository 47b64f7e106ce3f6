import { usageError } from "../../shared/config/usage-error.ts";
import type { OptionHint } from "../../shared/util/known-options.ts";
import { optionsProblem } from "../../shared/util/known-options.ts";

const HINTS: readonly OptionHint[] = [
  [/token|secret|tls/, "it would not protect anything; set RAFT_TOKEN and RAFT_SECRET as Worker secrets"],
  [/^auth/, "use authorize", "authorize"],
  [/^auth/, "pass authorize to createRaftWorker", "stateMachine"],
  [/machine/, "use machine", "machine"],
  [/machine/, "use stateMachine: () => machine.create()", "stateMachine"],
  [/^backup/, "use backups", "backups"],
  [/^(jurisdiction|location|region)/, "use place: () => ({ locations, jurisdiction })", "place"],
];

/** Throws `wrong-usage` for an unknown option. Wrangler does not check types, so a misspelling would go unnoticed. */
export function refuseUnknownOptions(
  place: string,
  given: unknown,
  known: Readonly<Record<string, boolean>>,
): void {
  const problem = optionsProblem(place, given, known, HINTS);
  if (problem !== null) throw usageError(problem);
}
