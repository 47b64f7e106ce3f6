import { RaftLiteError } from "../../errors.ts";
import { extraAfterPut, extraOf, extraText, valueEntry } from "../key-extra.ts";
import type { KeySpace } from "../key-space.ts";
import type { KeyState } from "../key-state.ts";
import { compareBytes } from "../keys.ts";
import { quote } from "../quote.ts";
import type { StoredKey } from "../stored-key.ts";
import { toStoredKey } from "../stored-key.ts";
import type { LockSessions } from "./lock-sessions.ts";
import type { Step, StepError, TransactionResult } from "./transaction.ts";
import { isOfPrefix, isPut, isRead } from "./transaction.ts";

/** What one transaction may read. It is carried out in one turn of the event loop, so it must be short. */
const MOST_ROWS = 4096;
const MOST_BYTES = 4 << 20;

const NO_VALUE = new Uint8Array(0);
const ABSENT = { value: NO_VALUE, flags: 0, createRevision: 0, modifyRevision: 0, version: 0 };

/** The entry that holds a transaction. The values of its steps are views of `body`. */
export interface Place {
  readonly revision: number;
  readonly body: Uint8Array;
}

/** Carries out one transaction by Consul's rules. Each step sees the changes of those before it. */
export class TransactionRun {
  readonly #space: KeySpace;
  readonly #sessions: LockSessions;
  readonly #steps: readonly Step[];
  /** Values that were read ahead, by their place in the log. */
  readonly #values = new Map<string, Uint8Array>();
  readonly #rows: StoredKey[] = [];
  readonly #errors: StepError[] = [];
  #position = 0;
  #bytes = 0;
  #token: number | undefined;

  constructor(space: KeySpace, sessions: LockSessions, steps: readonly Step[]) {
    this.#space = space;
    this.#sessions = sessions;
    this.#steps = steps;
  }

  /** Reads the values that will be needed, in steps, because each may lie in another large entry. Changes nothing. */
  *readAhead(): Generator<void, void> {
    const { staged, values } = this.#space;
    let bytes = 0;
    let rows = 0;
    for (const step of this.#steps) {
      const isGet = step.verb.startsWith("get");
      if (!isGet && !isPut(step)) continue;
      const found = isOfPrefix(step) ? staged.presentUnder(step.key, MOST_ROWS) : [staged.present(step.key)];
      rows += found.length;
      if (rows > MOST_ROWS) return;
      const since = this.#space.lastChange;
      for (const known of found) {
        // The entry of a value that has been replaced meanwhile may be gone.
        const state = known && since !== this.#space.lastChange ? staged.present(known.key) : known;
        if (state === null || (!isGet && state.valueLength !== step.value.length)) continue;
        bytes += state.valueLength;
        if (bytes > 2 * MOST_BYTES) return;
        this.#values.set(placeOf(state), values.of(state));
        if (values.needsPause()) yield;
      }
    }
  }

  /** For steps that only read. Throws `transaction-too-large` 413. */
  read(): TransactionResult {
    return this.#run((step) => this.#read(step));
  }

  /** All steps or none. Throws `transaction-too-large` 413 and `too-many-locks` 409, and has changed no key then. */
  apply(place: Place): TransactionResult {
    const locks = this.#steps.filter(({ verb }) => verb === "lock");
    for (const [id, steps] of Map.groupBy(locks, ({ session }) => session)) {
      const keys = steps.map(({ key }) => key);
      if (this.#sessions.live.has(id)) this.#sessions.checkRoom(id, keys);
    }
    const { staged } = this.#space;
    staged.keepForRollback();
    let result: TransactionResult | undefined;
    try {
      result = this.#run((step) => (isRead(step) ? this.#read(step) : this.#write(step, place)));
    } finally {
      if (result?.errors.length !== 0) staged.takeBack();
    }
    this.#space.commit(place.revision);
    for (const step of this.#steps) if (!isRead(step) && !isOfPrefix(step)) this.#sessions.follow(step.key);
    return result;
  }

  #run(carryOut: (step: Step) => void): TransactionResult {
    for (; this.#position < this.#steps.length; this.#position++) carryOut(this.#steps[this.#position]!);
    if (this.#errors.length > 0) return { rows: [], errors: this.#errors };
    return { rows: this.#rows, errors: [], ...(this.#token !== undefined && { token: this.#token }) };
  }

  #read(step: Step): void {
    const { verb, key } = step;
    const { staged } = this.#space;
    if (verb === "get-tree") {
      const states = staged.presentUnder(key, MOST_ROWS);
      this.#checkSize(states);
      for (const state of states) this.#show(state, true);
      return;
    }
    const state = staged.present(key);
    const problem = readProblem(step, state);
    if (problem !== null) this.#refuse(problem);
    else if (state !== null) this.#show(state, verb.startsWith("get"));
    else if (verb === "get-or-empty") this.#rows.push({ key, ...ABSENT });
  }

  #write(step: Step, place: Place): void {
    const { verb, key, session } = step;
    const { staged } = this.#space;
    if (verb === "delete-tree") {
      staged.deleteUnder(place.revision, key);
      return;
    }
    const state = staged.present(key);
    const problem = writeProblem(step, state, this.#sessions.isDelayed(key));
    if (verb === "lock" && !this.#sessions.live.has(session))
      this.#refuse(
        session === "" ? "missing session" : `invalid session ${quote(session)}`,
        "invalid-session",
      );
    else if (problem !== null) this.#refuse(problem);
    else if (isPut(step)) this.#put(step, state, place);
    else if (state !== null) staged.delete(place.revision, this.#space.find(key));
  }

  #put(step: Step, before: KeyState | null, { revision, body }: Place): void {
    const { key, value, flags } = step;
    const extra = extraAfter(step, before ?? { extra: null }, revision);
    const record = this.#space.find(key);
    const isSame =
      before?.extra === extra &&
      before.flags === flags &&
      before.valueLength === value.length &&
      compareBytes(this.#valueOf(before), value) === 0;
    const offset = value.byteOffset - body.byteOffset;
    if (!isSame) this.#space.staged.put(revision, record, body, offset, value.length, flags, extra);
    if (step.verb === "lock") this.#token = extraOf(record).token;
    this.#show(record, false);
  }

  #valueOf(state: KeyState): Uint8Array {
    return this.#values.get(placeOf(state)) ?? this.#space.values.of(state);
  }

  #show(state: KeyState, withValue: boolean): void {
    if (withValue) this.#checkSize([state]);
    const value = withValue ? this.#valueOf(state) : NO_VALUE;
    this.#bytes += value.length;
    this.#rows.push(toStoredKey(state, value));
  }

  #checkSize(more: readonly KeyState[]): void {
    const bytes = more.reduce((sum, { valueLength }) => sum + valueLength, this.#bytes);
    if (this.#rows.length + more.length <= MOST_ROWS && bytes <= MOST_BYTES) return;
    const message = `a transaction may read ${MOST_ROWS} keys and ${MOST_BYTES >> 20} MiB: GET /v1/kv/PREFIX?recurse has no limit`;
    throw new RaftLiteError("transaction-too-large", message, { status: 413 });
  }

  #refuse(message: string, code: StepError["code"] = "refused"): void {
    this.#errors.push({ position: this.#position, code, message });
  }
}

function placeOf(state: KeyState): string {
  return `${valueEntry(state)} ${state.valueOffset}`;
}

function readProblem({ verb, key, index, session }: Step, state: KeyState | null): string | null {
  const name = `key ${JSON.stringify(key)}`;
  if (verb === "get-or-empty") return null;
  if (verb === "check-not-exists") return state === null ? null : `${name} exists`;
  if (state === null)
    return `${verb === "get" ? "" : `failed to ${verb.replace("-", " ")}, `}${name} doesn't exist`;
  if (verb === "check-index" && state.revision !== index)
    return `failed index check for ${name}, current modify index ${state.revision} != ${index}`;
  const holder = extraOf(state).session ?? "";
  if (verb === "check-session" && holder !== session)
    return `failed session check for ${name}, current session "${holder}" != ${quote(session)}`;
  return null;
}

function writeProblem(
  { verb, key, index, session }: Step,
  state: KeyState | null,
  isDelayed: boolean,
): string | null {
  const name = `key ${JSON.stringify(key)}`;
  const holder = state === null ? undefined : extraOf(state).session;
  switch (verb) {
    case "cas":
      return index === (state?.revision ?? 0) ? null : `failed to set ${name}, index is stale`;
    case "delete-cas":
      return state === null || index === state.revision ? null : `failed to delete ${name}, index is stale`;
    case "lock":
      if (isDelayed) return `failed to lock ${name} due to lock delay`;
      return holder === undefined || holder === session
        ? null
        : `failed to lock ${name}, lock is already held`;
    case "unlock":
      return holder === session
        ? null
        : `failed to unlock ${name}, lock isn't held, or is held by another session`;
    default:
      return null;
  }
}

function extraAfter(
  { verb, session, exactFlags }: Step,
  before: Pick<KeyState, "extra">,
  revision: number,
): string | null {
  const { session: holder, token, lockIndex } = extraOf(before);
  if (verb === "unlock") return extraText({ lockIndex, exactFlags });
  if (verb !== "lock") return extraAfterPut(before, exactFlags);
  // A holder that asks again, because it got no answer, gets the same token.
  if (holder === session) return extraText({ session, token, lockIndex, exactFlags });
  return extraText({ session, token: revision, lockIndex: (lockIndex ?? 0) + 1, exactFlags });
}
