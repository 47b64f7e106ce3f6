import {
  CLUSTER_VERSION_WITH_GROUPS,
  CLUSTER_VERSION_WITH_LOCKS,
} from "../../../shared/raft/cluster-version.ts";
import { DELETED, DELETION_SCHEMA } from "../../../shared/storage/deletion.ts";
import { TEXT_SCHEMA } from "../../../shared/storage/entry.ts";
import type { Operation, PutOperation } from "../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../shared/store/commands/operations.ts";
import type { SessionTerms } from "../../../shared/store/commands/session-command.ts";
import type { TransactionStep } from "../../../shared/store/commands/transaction.ts";
import { VERBS } from "../../../shared/store/commands/transaction.ts";
import { delayTimer } from "../../../shared/store/locks/session-timers.ts";
import {
  destroy,
  expire,
  sessionCommand,
  sessionId,
  step,
  transaction,
} from "../../shared/store/locks/commands.ts";
import { del, put, utf8 } from "../../shared/store/support.ts";
import type { History, Write } from "./history.ts";
import { START_TIME } from "./history.ts";
import type { Model } from "./model.ts";

/** Draws the command of one entry, and applies it to the model. Call one public method on each instance. */
export class Writer {
  readonly #history: History;
  readonly #model: Model;
  #values = 0;

  constructor(history: History, model: Model) {
    this.#history = history;
    this.#model = model;
  }

  single(): Write {
    return this.#batch([this.#operation()]);
  }

  batch(): Write {
    return this.#batch(
      this.#some(5, () =>
        this.#history.random.chance(0.05)
          ? del(this.#history.drawPrefix(), { recurse: true })
          : this.#operation(),
      ),
    );
  }

  /** Puts many keys, adjacent or scattered. */
  bulk(): Write {
    const { random, keys } = this.#history;
    const first = random.int(0, keys.length - 1);
    const stride = random.pick([1, 1, 7]);
    return this.#batch(
      this.#some(keys.length, (at) => this.#put(keys[(first + at * stride) % keys.length]!)),
    );
  }

  putAll(keys: readonly string[]): Write {
    return this.#batch(keys.map((key) => this.#put(key)));
  }

  fill(prefix: string): Write {
    const keys = this.#history.keys.filter((key) => key.startsWith(prefix));
    return keys.length > 0 ? this.putAll(keys) : this.bulk();
  }

  deletePrefixes(prefixes = this.#some(2, () => this.#history.drawPrefix())): Write {
    return this.#batch(prefixes.map((prefix) => del(prefix, { recurse: true })));
  }

  /** Deletes expired keys as a leader does, whose view may be a few entries old. */
  expireKeys(): Write {
    const { random, time } = this.#history;
    const seen = this.#history.modelAt(Math.max(0, this.#model.index - random.pick([1, 1, 4])));
    const due = seen
      .keysUnder("")
      .filter((key) => (seen.get(key)?.expiresAt ?? Number.POSITIVE_INFINITY) <= time);
    if (due.length === 0) return this.single();
    return this.#batch(due.map((key) => del(key, { cas: seen.casOf(key) })));
  }

  text(): Write {
    const { random } = this.#history;
    const key = this.#history.drawKey();
    const { text, result } =
      key.includes("\0") || random.chance(0.1)
        ? { text: random.pick(["FOO a", "GET", "DEL a b", "SET a", "CAS a 1", "DEL a\0"]), result: undefined }
        : this.#textCommand(key);
    const command = { schema: TEXT_SCHEMA, bytes: utf8(text) };
    return { command, result: result === undefined ? "refused" : JSON.stringify(result), description: text };
  }

  #textCommand(key: string): { text: string; result: unknown } {
    const { random } = this.#history;
    const model = this.#model;
    const old = model.get(key)?.value ?? null;
    const value = this.#value(key) || "1";
    const verb = random.pick(["SET", "set", "CAS", "DEL", "GET"]);
    if (verb === "GET") return { text: `GET ${key}`, result: old };
    if (verb === "DEL") return { text: `DEL ${key}`, result: model.delete(key) };
    const expected = (random.chance(0.7) && old) || "other";
    if (verb !== "CAS" || expected === old) model.put(key, { value, flags: "0" }, this.#hasLocks);
    if (verb === "CAS") return { text: `CAS ${key} ${expected} ${value}`, result: expected === old };
    return { text: `${verb} ${key}${random.pick(["=", " =\t "])}${value}`, result: "OK" };
  }

  transaction(): Write {
    if (!this.#hasLocks) return this.batch();
    const steps = this.#some(4, () => this.#step());
    const description = `transaction ${steps.map(({ verb, key }) => `${verb} ${key}`).join(", ")}`;
    return { command: transaction(...steps), result: this.#model.transaction(steps), description };
  }

  session(): Write {
    if (!this.#hasLocks) return this.single();
    const { random } = this.#history;
    const model = this.#model;
    const id = sessionId(random.int(1, 3));
    const isDelaying = [...model.delayed.values()].includes(id);
    if (random.chance(isDelaying ? 0.5 : 0.05)) {
      model.endDelay(id);
      return { command: expire(delayTimer(id)), result: "true", description: `end the lock-delay of ${id}` };
    }
    if (random.chance(model.sessions.has(id) ? 0.7 : 0.05)) {
      model.endSession(id);
      return { command: random.pick([destroy, expire])(id), result: "true", description: `end ${id}` };
    }
    const behavior = random.pick(["release", "release", "delete"] as const);
    const times = { ttlMs: 1000, lockDelayMs: random.pick([0, 1000]) };
    const session: SessionTerms = { id, name: "", node: "", owner: "", ttl: "", behavior, ...times };
    const exists = isDelaying || model.sessions.has(id);
    if (!exists) model.sessions.set(id, session);
    const command = sessionCommand({ type: "create", session });
    return { command, result: exists ? "refused" : "true", description: `create ${JSON.stringify(session)}` };
  }

  /** Deletes the whole state, as the deletion of a group does. */
  erase(): Write {
    if (this.#history.level < CLUSTER_VERSION_WITH_GROUPS) return this.deletePrefixes([""]);
    const isAllowed = this.#model.takenKeys().length === 0;
    if (isAllowed) this.#model.erase();
    const command = { schema: DELETION_SCHEMA, bytes: new Uint8Array(0) };
    return { command, result: isAllowed ? JSON.stringify(DELETED) : "refused", description: "erase" };
  }

  get #hasLocks(): boolean {
    return this.#history.level >= CLUSTER_VERSION_WITH_LOCKS;
  }

  #some<Item>(most: number, draw: (at: number) => Item): Item[] {
    return Array.from({ length: this.#history.random.int(1, most) }, (_, at) => draw(at));
  }

  #batch(operations: readonly Operation[]): Write {
    const { random, time } = this.#history;
    const atomic = random.chance(0.5);
    const shown = operations.map((one) => {
      const verb = one.type === "delete" && one.recurse ? "delete-tree" : one.type;
      return `${verb} ${one.key}${one.cas === null ? "" : ` cas ${one.cas}`}`;
    });
    return {
      command: { schema: OPERATIONS_SCHEMA, bytes: encodeOperations({ atomic, operations }) },
      result: JSON.stringify(this.#model.batch(operations, atomic, time, this.#hasLocks)),
      description: `${atomic ? "atomic " : ""}${shown.join(", ")}`,
    };
  }

  #operation(): Operation {
    const { random } = this.#history;
    const key = this.#history.drawKey();
    const cas = random.chance(0.15) ? this.#cas(key) : null;
    return { ...(random.chance(0.25) ? del(key) : this.#put(key)), cas };
  }

  #put(key: string): PutOperation {
    const { random, expiringShare } = this.#history;
    const expiry = random.chance(expiringShare)
      ? random.pick([{ inMs: 1000 * random.int(1, 4) }, { atMs: START_TIME + 1000 * random.int(0, 8) }])
      : undefined;
    return { ...(put(key, this.#value(key)) as PutOperation), ...this.#flags(), expiry };
  }

  #step(): TransactionStep {
    const { random } = this.#history;
    const live = [...this.#model.sessions.keys()];
    const likely = live.length > 0 ? (["set", "lock", "lock"] as const) : (["set"] as const);
    const verb = random.pick(random.chance(0.4) ? VERBS : likely);
    const key = verb.endsWith("tree") ? this.#history.drawPrefix() : this.#history.drawKey();
    const holder = random.chance(0.7) ? this.#model.get(key)?.session : undefined;
    const session = holder ?? random.pick([...live, ...live, sessionId(random.int(1, 3))]);
    return step(verb, key, {
      value: utf8(this.#value(key)),
      index: this.#cas(key),
      session,
      ...this.#flags(),
    });
  }

  /** Most values are unique, so that a stale read shows. Some repeat the key's value, which may make the put a no-op. */
  #value(key: string): string {
    const { random, padding } = this.#history;
    if (random.chance(0.1)) return this.#model.get(key)?.value ?? "";
    return `${this.#model.index}.${this.#values++}${"x".repeat(random.chance(0.5) ? random.int(0, padding) : 0)}`;
  }

  #flags(): { flags: number; exactFlags?: string } {
    const { random } = this.#history;
    if (this.#hasLocks && random.chance(0.15)) return { flags: 0, exactFlags: "18446744073709551615" };
    return { flags: random.chance(0.1) ? 7 : 0 };
  }

  #cas(key: string): number {
    const { random } = this.#history;
    return random.chance(0.6) ? this.#model.casOf(key) : random.int(0, 1);
  }
}
