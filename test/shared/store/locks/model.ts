import type { SessionTerms } from "../../../../shared/store/locks/session-command.ts";
import type { TransactionStep } from "../../../../shared/store/locks/transaction.ts";
import type { StoredKey } from "../../../../shared/store/stored-key.ts";
import { text } from "../text.ts";

type Terms = Pick<SessionTerms, "behavior" | "lockDelayMs">;
type Row = ReturnType<typeof rowOf>;

/** A key, fit for comparison. */
export function rowOf({ value, flags, exactFlags, session = "", lockIndex = 0, ...rest }: StoredKey) {
  return { ...rest, value: text(value), flags: exactFlags ?? String(flags), session, lockIndex };
}

const ABSENT = {
  value: "",
  flags: "0",
  session: "",
  lockIndex: 0,
  createRevision: 0,
  modifyRevision: 0,
  version: 0,
};

/** The rules of sessions and transactions, over plain maps. */
export class LockModel {
  /** Of the entry that is being applied. */
  index = 0;
  readonly sessions = new Map<string, Terms>();
  /** By key, the session whose lock-delay has not passed. */
  readonly delayed = new Map<string, string>();
  #keys = new Map<string, Row>();
  #tokens = new Map<string, number>();

  under(prefix: string): Row[] {
    return [...this.#keys.values()]
      .filter(({ key }) => key.startsWith(prefix))
      .sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  get(key: string): Row {
    return this.#keys.get(key) ?? { key, ...ABSENT };
  }

  create(id: string, terms: Terms): void {
    if (!this.sessions.has(id) && ![...this.delayed.values()].includes(id)) this.sessions.set(id, terms);
  }

  end(id: string): void {
    for (const { key } of this.under("").filter(({ session }) => session === id)) {
      const { behavior, lockDelayMs } = this.sessions.get(id)!;
      if (behavior === "delete") this.#keys.delete(key);
      else this.#change(key, { session: "" });
      if (lockDelayMs > 0) this.delayed.set(key, id);
    }
    this.sessions.delete(id);
  }

  endDelay(id: string): void {
    for (const [key, session] of this.delayed) if (session === id) this.delayed.delete(key);
  }

  transact(steps: readonly TransactionStep[]): {
    rows: Row[];
    refused: number[];
    token?: number | undefined;
  } {
    const before = [new Map(this.#keys), new Map(this.#tokens)] as const;
    const rows: Row[] = [];
    const refused: number[] = [];
    for (const [position, step] of steps.entries()) {
      if (this.#allows(step)) rows.push(...this.#carryOut(step));
      else refused.push(position);
    }
    const locked = steps.findLast(({ verb }) => verb === "lock");
    if (refused.length === 0) return { rows, refused, token: locked && this.#tokens.get(locked.key) };
    [this.#keys, this.#tokens] = before;
    return { rows: [], refused };
  }

  #allows({ verb, key, index, session }: TransactionStep): boolean {
    const { modifyRevision, session: holder } = this.get(key);
    const isThere = this.#keys.has(key);
    const conditions: Partial<Record<TransactionStep["verb"], boolean>> = {
      cas: index === modifyRevision,
      lock: this.sessions.has(session) && !this.delayed.has(key) && ["", session].includes(holder),
      unlock: holder === session,
      get: isThere,
      "delete-cas": !isThere || index === modifyRevision,
      "check-index": isThere && index === modifyRevision,
      "check-session": holder === session,
      "check-not-exists": !isThere,
    };
    return conditions[verb] ?? true;
  }

  #carryOut(step: TransactionStep): Row[] {
    const { verb, key } = step;
    const found = verb.endsWith("tree") ? this.under(key) : [this.get(key)];
    if (verb.startsWith("get")) return found;
    if (verb.startsWith("delete")) for (const row of found) this.#keys.delete(row.key);
    else if (!verb.startsWith("check")) this.#put(step);
    return this.#keys.has(key) ? [{ ...this.get(key), value: "" }] : [];
  }

  #put({ verb, key, session, value, flags, exactFlags }: TransactionStep): void {
    const content = { value: text(value), flags: exactFlags ?? String(flags) };
    const before = this.get(key);
    if (verb === "unlock") this.#change(key, { ...content, session: "" });
    else if (verb !== "lock") this.#change(key, { ...content, lockIndex: 0 });
    else if (before.session === session) this.#change(key, content);
    else {
      this.#change(key, { ...content, session, lockIndex: before.lockIndex + 1 });
      this.#tokens.set(key, this.index);
    }
  }

  #change(key: string, changes: Partial<Row>): void {
    const before = this.get(key);
    const after = { ...before, ...changes };
    if (this.#keys.has(key) && JSON.stringify(after) === JSON.stringify(before)) return;
    const createRevision = before.createRevision || this.index;
    this.#keys.set(key, {
      ...after,
      createRevision,
      modifyRevision: this.index,
      version: before.version + 1,
    });
  }
}
