import { isRefusal } from "../../shared/protocol/refusal.ts";
import type { LogIndex, NodeId, Term } from "../../shared/raft/types.ts";
import { resultToJson } from "../../shared/replica/state-machine/result-json.ts";
import type { LogEntry, Origin } from "../../shared/storage/entry.ts";
import { CHANGE_SCHEMA } from "../../shared/storage/entry.ts";
import type { Report } from "./violation.ts";

/** A command's effect on the first replica that applied it. The command must have the same effect on all other replicas. */
interface Effect {
  readonly index: LogIndex;
  readonly term: Term;
  /** Kind, bytes and origin as text. */
  readonly command: string;
  /** The command's result as JSON. */
  readonly result: string;
  /** True if the `defineObject` handler threw, so the entry holds only the response and no state change. */
  readonly isRefusedChange: boolean;
  readonly isChange: boolean;
}

interface Applying {
  applied: LogIndex;
  effects: number;
}

/** The replicas apply the same commands in the same order, each once (paper 5.3, thesis 6.3). */
export class EffectInvariants {
  /**
   * Whether the first `defineObject` state change is committed. From then on, a program without the `legacy` option skips
   * the earlier `defineStateMachine` commands.
   */
  isConverted = false;
  readonly #report: Report;
  readonly #replicas = new Map<NodeId, Applying>();
  readonly #effects: Effect[] = [];
  readonly #byOrigin = new Map<string, Effect>();
  /** Commands whose clients got the outcome "none" (certainly not executed). These commands must never take effect. */
  readonly #none = new Set<string>();
  readonly #dumps = new Map<LogIndex, string>();

  constructor(report: Report) {
    this.#report = report;
  }

  /** Records that a node has started with a state that includes all entries up to `applied`. */
  started(id: NodeId, applied: LogIndex): void {
    const effects = this.#effects.findLastIndex(({ index }) => index <= applied) + 1;
    this.#replicas.set(id, { applied, effects });
  }

  /** Tracks the replica `id` under another name, so that a new instance can start as `id` while the old instance still runs. */
  rename(id: NodeId, name: string): void {
    this.#replicas.set(name, this.#replicas.get(id)!);
  }

  /**
   * Checks an entry that node `id` has applied. `commit` is that node's commit index, and `committedTerm` is the term of the
   * committed entry at the same index.
   */
  applied(
    id: NodeId,
    entry: LogEntry,
    result: unknown,
    commit: LogIndex,
    committedTerm: Term | undefined,
  ): void {
    const replica = this.#replicas.get(id);
    if (replica === undefined) throw new Error(`${id} applies before it has started`);
    if (entry.index <= replica.applied) {
      this.#report("monotonic-applied", `${id} applies entry ${entry.index} after ${replica.applied}`);
    }
    if (entry.index > commit || entry.term !== committedTerm) {
      const problem = `${id} applies entry ${entry.index} of term ${entry.term}; it knows ${commit} to be committed, in term ${committedTerm}`;
      this.#report("applied-follows-commit", problem);
    }
    replica.applied = entry.index;
    const { schema, bytes, origin } = entry.data;
    const known = this.#effects[replica.effects];
    const effect: Effect = {
      index: entry.index,
      term: entry.term,
      command: `${schema} ${Buffer.from(bytes).toString("latin1")} ${origin ? originKey(origin) : ""}`,
      result:
        known !== undefined && this.#isPassedOver(known, result)
          ? known.result
          : (resultToJson(result) ?? ""),
      isRefusedChange: schema === CHANGE_SCHEMA && isRefusal(result),
      isChange: schema === CHANGE_SCHEMA,
    };
    replica.effects++;
    if (known === undefined) {
      this.#add(id, effect, origin);
      return;
    }
    const [own, other] = [JSON.stringify(effect), JSON.stringify(known)];
    if (own !== other) this.#report("state-machine-safety", `${id} applies ${own}, another applied ${other}`);
  }

  /** Checks the state of `id` after entry `index` against the other replicas. */
  dumped(id: NodeId, index: LogIndex, dump: string): void {
    const known = this.#dumps.getOrInsertComputed(index, () => dump);
    if (known === dump) return;
    const problem = `the state of ${id} after entry ${index} is ${dump}, another's ${known}`;
    const before =
      this.#effects.findLast((one) => one.index < index && this.#dumps.has(one.index))?.index ?? 0;
    const suspects = this.#effects.filter((one) => one.index > before && one.index <= index);
    const commands = suspects.map(({ command }) => JSON.stringify(command.slice(0, 100))).join(", ");
    this.#report("state-machine-safety", `${problem}; commands since the last comparison: ${commands}`);
  }

  answered(origin: OriginName, index: LogIndex, result: unknown): void {
    const effect = this.#byOrigin.get(originKey(origin));
    const resultText = resultToJson(result) ?? "";
    if (effect?.index === index && (effect.result === resultText || this.#isPassedOver(effect, result)))
      return;
    this.#report(
      "acknowledged-took-effect",
      `command ${originKey(origin)} was answered with ${resultText} at ${index}, but ${
        effect === undefined ? "took no effect" : `gave ${effect.result} at ${effect.index}`
      }`,
    );
  }

  /** The command was answered with outcome "none": it must never take effect. */
  refused(origin: OriginName): void {
    const key = originKey(origin);
    this.#none.add(key);
    const effect = this.#byOrigin.get(key);
    if (effect !== undefined) this.#reportNone(key, effect);
  }

  #isPassedOver({ isChange }: Effect, result: unknown): boolean {
    return this.isConverted && !isChange && isRefusal(result) && result.refused === "result-lost";
  }

  #add(id: NodeId, effect: Effect, origin: Origin | null): void {
    this.#effects.push(effect);
    if (origin === null) return;
    const key = originKey(origin);
    const earlier = this.#byOrigin.getOrInsertComputed(key, () => effect);
    if (earlier !== effect) {
      const problem = `${id} applies command ${key} at ${effect.index}, which took effect at ${earlier.index} already`;
      this.#report("at-most-once", problem);
      return;
    }
    if (this.#none.has(key)) this.#reportNone(key, effect);
  }

  #reportNone(key: string, { index, isRefusedChange }: Effect): void {
    if (isRefusedChange) return;
    const problem = `command ${key} was answered with outcome none and took effect at ${index}`;
    this.#report("none-means-none", problem);
  }
}

export type OriginName = Pick<Origin, "node" | "boot" | "sequence">;

function originKey({ node, boot, sequence }: OriginName): string {
  return `${node}.${boot}.${sequence}`;
}
