import { randomBytes, randomInt } from "node:crypto";
import { WriteLedger } from "./checks.ts";
import type { Call, Reply, SoakClient } from "./client.ts";

/** The checked keys are keys/GROUP/0 to keys/GROUP/9. */
const GROUPS = 200;
const GROUP_KEYS = 10;
const VALUE_BYTES = 256;
/** Keys with new names are put and deleted in sets of this size. */
const SET_KEYS = 40;
const LIVE_SETS = 25;

export function anyPrefix(): string {
  return `keys/${randomInt(GROUPS)}/`;
}

export function anyKey(): string {
  return anyPrefix() + randomInt(GROUP_KEYS);
}

function keysUnder(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => prefix + at);
}

/** A fixed set of keys. Every value that is read is compared with the acknowledged writes. */
export class CheckedKeys {
  readonly #client: SoakClient;
  readonly #ledger = new WriteLedger();
  readonly #padding = randomBytes(VALUE_BYTES).toString("base64");
  #writes = 0;

  constructor(client: SoakClient) {
    this.#client = client;
  }

  put(): Promise<void> {
    const [key, name] = [anyKey(), this.#nextName()];
    return this.#write("put", [key], name, { method: "PUT", path: `/v1/kv/${key}`, body: this.#value(name) });
  }

  delete(): Promise<void> {
    const key = anyKey();
    return this.#write("delete", [key], null, { method: "DELETE", path: `/v1/kv/${key}` });
  }

  batch(): Promise<void> {
    const [keys, name] = [keysUnder(anyPrefix(), GROUP_KEYS), this.#nextName()];
    const ops = keys.map((key) => ({ put: key, value: this.#value(name) }));
    const body = JSON.stringify({ atomic: true, ops });
    return this.#write("batch", keys, name, { method: "POST", path: "/v1/kv", body });
  }

  async read(kind: string, key: string, query = "", hasOwnConnection = false): Promise<Reply | null> {
    const sentAt = performance.now();
    const reply = await this.#client.call(kind, { path: `/v1/kv/${key}?raw${query}`, hasOwnConnection });
    if (reply !== null) this.#check(key, reply.status === 200 ? reply.text : undefined, sentAt);
    return reply;
  }

  /** Checks all keys in one node's store. Returns whether the node answered. */
  async checkAll(node: number): Promise<boolean> {
    const sentAt = performance.now();
    const reply = await this.#client.send(node, { path: "/v1/kv/keys/?recurse" });
    if (typeof reply === "string" || ![200, 404].includes(reply.status)) return false;
    const listed = reply.status === 200 ? (JSON.parse(reply.text) as { Key: string; Value: string }[]) : [];
    const values = new Map(listed.map(({ Key, Value }) => [Key, atob(Value)]));
    for (let group = 0; group < GROUPS; group++) {
      for (const key of keysUnder(`keys/${group}/`, GROUP_KEYS)) this.#check(key, values.get(key), sentAt);
    }
    return true;
  }

  #nextName(): string {
    return `write-${++this.#writes}`;
  }

  #value(name: string): string {
    return `${name} ${this.#padding}`.slice(0, VALUE_BYTES);
  }

  async #write(kind: string, keys: readonly string[], name: string | null, call: Call): Promise<void> {
    const writes = keys.map((key) => [key, this.#ledger.send(key, name, performance.now())] as const);
    const reply = await this.#client.call(kind, call);
    for (const [key, write] of writes) {
      if (reply === null) this.#ledger.fail(write, performance.now());
      else this.#ledger.acknowledge(key, write, performance.now());
    }
  }

  #check(key: string, value: string | undefined, sentAt: number): void {
    const name = value?.split(" ", 1)[0] ?? null;
    this.#client.record.checked.values++;
    if (name !== null && value !== this.#value(name)) this.#client.report(`${key} is damaged: ${value}`);
    else this.#client.report(this.#ledger.violation(key, name, sentAt));
  }
}

/** Keys whose names are never used again. Each is deleted soon, so the live data stays bounded. */
export class PassingKeys {
  readonly #client: SoakClient;
  /** The prefixes of the sets that may exist, oldest first. */
  readonly #live: string[] = [];
  #sets = 0;

  constructor(client: SoakClient) {
    this.#client = client;
  }

  async putSet(): Promise<void> {
    const prefix = `passing/${++this.#sets}/`;
    const ops = keysUnder(prefix, SET_KEYS).map((key) => ({ put: key, value: key }));
    await this.#client.call("new keys", batchOf(ops));
    this.#live.push(prefix);
  }

  /** Deletes the oldest sets, some by their prefix and some key by key. */
  async deleteSets(): Promise<void> {
    while (this.#live.length > LIVE_SETS) {
      const prefix = this.#live.shift()!;
      const call: Call =
        randomInt(2) === 0
          ? { method: "DELETE", path: `/v1/kv/${prefix}?recurse` }
          : batchOf(keysUnder(prefix, SET_KEYS).map((key) => ({ delete: key })));
      if ((await this.#client.call("delete new keys", call)) !== null) continue;
      this.#live.push(prefix);
      return;
    }
  }
}

function batchOf(ops: readonly object[]): Call {
  return { method: "POST", path: "/v1/kv", body: JSON.stringify({ ops }) };
}
