import type { RoleName } from "../../../shared/raft/types.ts";
import { fieldsOf } from "../../../shared/util/json.ts";
import type { LabEntry } from "./entry.ts";
import { isCommand, readEntry, whole } from "./entry.ts";

/** A node's /status. A field is null if the program does not report it. */
export interface Status {
  readonly role: RoleName;
  readonly term: number | null;
  readonly log: readonly LabEntry[] | null;
  /** The index of the first entry of `log`. */
  readonly logStart: number;
  /** Set for a program that reports the length in place of the log. */
  readonly logLength: number | null;
  readonly commitIndex: number | null;
}

/** A status with its node and the time of its arrival, in milliseconds since the lab began. */
export interface Sample extends Status {
  readonly id: string;
  readonly atMs: number;
  /** When the status was requested. The sample reflects everything that happened before this time. */
  readonly askedMs: number;
  /** Set if /status lacks the role or the log, which is then inferred from the RPCs (rpcs/inference.ts). */
  readonly isRoleInferred?: boolean;
  readonly isLogInferred?: boolean;
}

const ROLES: readonly RoleName[] = ["Leader", "Candidate", "Follower"];

/** Parses /status, accepting the various field names that students use. Returns null if it reports no role. */
export function readLabStatus(body: unknown): Status | null {
  const field = fieldReader(body);
  const said = [field("state"), field("role")]
    .filter((one) => typeof one === "string")
    .join()
    .toLowerCase()
    .replace(/pre.?candidate/, "follower");
  const role = ROLES.find((name) => said.includes(name.toLowerCase()));
  if (role === undefined) return null;
  const log = field("log");
  return {
    role,
    term: whole(field("term") ?? field("currentterm")),
    log: Array.isArray(log) ? log.map(readEntry) : null,
    logStart: whole(field("logstart")) ?? 0,
    logLength: Array.isArray(log) ? null : whole(field("loglength") ?? field("loglen") ?? field("logsize")),
    commitIndex: whole(field("commitindex")),
  };
}

/** Returns a field lookup that ignores case and underscores: `commitindex` finds `commitIndex` and `commit_index`. */
export function fieldReader(value: unknown): (name: string) => unknown {
  const fields = Object.entries(fieldsOf(value));
  return (name) => fields.find(([key]) => key.replaceAll("_", "").toLowerCase() === name)?.[1];
}

export function logEnd({ log, logStart }: Status): number {
  return logStart + (log?.length ?? 0);
}

/** The entries with their indexes. */
export function entriesOf({ log, logStart }: Status): [index: number, entry: LabEntry][] {
  return (log ?? []).map((entry, at) => [logStart + at, entry]);
}

/** Whether the reported log certainly lacks `entry` at `index`. False if the status does not show that part of the log. */
export function lacks({ log, logStart }: Status, index: number, entry: LabEntry): boolean {
  const own = log?.[index - logStart];
  return log !== null && index >= logStart && (own?.term !== entry.term || own.cmd !== entry.cmd);
}

/** Returns the index of the lab's `command` in a node's log, or null if it is absent. */
export function indexOf(status: Status, command: string): number | null {
  return entriesOf(status).find(([, entry]) => isCommand(entry, command))?.[0] ?? null;
}
