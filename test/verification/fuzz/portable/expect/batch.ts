import type { Operation, PutOperation } from "../../../../../shared/store/commands/operations.ts";
import type { SentRequest } from "../request.ts";
import { own, readObject } from "./body.ts";
import type { Circumstances, Expectation, Fault } from "./expectation.ts";
import { fault } from "./expectation.ts";
import { EXPIRING_LIMIT_BYTES, expireInMs, expiresAtMs } from "./expiry.ts";
import { CLIENT_LIMIT_BYTES, keyTooLarge, lineOf } from "./kv.ts";
import { forwardFaults, Query, sizeFaults } from "./query.ts";

const MAX_OPERATIONS = 4096;
const OPERATION_FIELDS = "put putExpiring delete value base64 cas flags recurse expireIn expiresAt".split(
  " ",
);
const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/;

const encoder = new TextEncoder();

type Fields = Readonly<Record<string, unknown>>;

/** POST /v1/kv. */
export function expectBatch(request: SentRequest, at: Circumstances): Expectation {
  const query = new Query(request);
  query.checkWrite(request, []);
  query.expireInMs(false);
  const timeoutMs = query.timeoutMs();
  const outside = [
    ...query.faults,
    ...forwardFaults(request, at),
    ...sizeFaults(request, CLIENT_LIMIT_BYTES),
  ];
  if (outside.some(({ status }) => status === 413)) return { type: "refused", faults: outside };
  const body = readObject(request.body);
  if ("code" in body) return { type: "refused", faults: [...outside, body] };
  const { atomic, operations, faults } = readBatch(body.fields);
  const all = [...outside, ...faults];
  if (all.length > 0) return { type: "refused", faults: all };
  return { type: "write", operations, atomic, timeoutMs, answer: "batch", line: lineOf(operations) };
}

function readBatch(body: Fields): { atomic: boolean; operations: Operation[]; faults: Fault[] } {
  const faults: Fault[] = [];
  const atomic = Object.hasOwn(body, "atomic") ? body.atomic : false;
  if (typeof atomic !== "boolean") faults.push(fault(400, "bad-field"));
  if (hasOthers(body, ["ops", "atomic", "expireIn"])) faults.push(fault(400, "bad-field"));
  if ((own(body, "expireIn") ?? null) !== null) faults.push(fault(400, "bad-expiry"));
  const ops = own(body, "ops");
  if (!Array.isArray(ops))
    return { atomic: false, operations: [], faults: [...faults, fault(400, "bad-field")] };
  if (ops.length === 0 || ops.length > MAX_OPERATIONS) faults.push(fault(400, "bad-operation"));
  const operations: Operation[] = [];
  for (const [position, op] of ops.entries()) {
    const reader = new OperationReader(op);
    const operation = reader.read();
    if (operation !== null) operations.push(operation);
    faults.push(...reader.faults.map((one) => ({ ...one, operation: position })));
  }
  if (atomic === true && ops.length + operations.filter(requiresKey).length > MAX_OPERATIONS)
    faults.push(fault(400, "bad-operation"));
  return { atomic: atomic === true, operations, faults };
}

export function requiresKey({ type, cas }: Operation): boolean {
  return type === "delete" && cas !== null && cas > 0;
}

function hasOthers(fields: Fields, known: readonly string[]): boolean {
  return Object.keys(fields).some((name) => !known.includes(name));
}

/** Parses one operation of a batch, and collects all its faults. */
class OperationReader {
  readonly faults: Fault[] = [];
  readonly #fields: Fields;

  constructor(op: unknown) {
    const isObject = typeof op === "object" && op !== null && !Array.isArray(op);
    if (!isObject) this.#wrong("bad-field");
    this.#fields = isObject ? (op as Fields) : {};
  }

  read(): Operation | null {
    const [verb, ...others] = ["put", "putExpiring", "delete"].filter((name) => this.#has(name));
    if (verb === undefined || others.length > 0) {
      this.#wrong("bad-field");
      return null;
    }
    if (hasOthers(this.#fields, OPERATION_FIELDS)) this.#wrong("bad-field");
    if (verb === "putExpiring") return this.#putExpiring();
    if ((this.#fields.expireIn ?? this.#fields.expiresAt ?? null) !== null) this.#wrong("bad-expiry");
    return verb === "put" ? this.#put(verb) : this.#delete();
  }

  #putExpiring(): Operation {
    const put = this.#put("putExpiring");
    if (put.value.length > EXPIRING_LIMIT_BYTES) this.faults.push(fault(413, "value-too-large"));
    const { expireIn = null, expiresAt = null } = this.#fields;
    const [inMs, atMs] = [expireInMs(expireIn), expiresAtMs(expiresAt)];
    if (inMs !== null && expiresAt === null) return { ...put, expiry: { inMs } };
    if (atMs !== null && expireIn === null) return { ...put, expiry: { atMs } };
    this.#wrong("bad-expiry");
    return put;
  }

  #put(verb: string): PutOperation {
    if (this.#has("recurse")) this.#wrong("bad-field");
    const key = this.#key(verb, false);
    const [cas, flags] = [this.#number("cas"), this.#number("flags") ?? 0];
    return { type: "put", key, value: this.#value(), flags, cas };
  }

  #delete(): Operation {
    for (const name of ["value", "base64", "flags"]) if (this.#has(name)) this.#wrong("bad-field");
    const recurse = this.#has("recurse") ? this.#fields.recurse : false;
    if (typeof recurse !== "boolean") this.#wrong("bad-field");
    const cas = this.#number("cas");
    if (recurse === true && cas !== null) this.#wrong("bad-operation");
    return { type: "delete", key: this.#key("delete", recurse === true), recurse: recurse === true, cas };
  }

  #key(name: string, mayBeEmpty: boolean): string {
    const key = this.#fields[name];
    if (typeof key !== "string") {
      this.#wrong("bad-field");
      return "";
    }
    if ((key === "" && !mayBeEmpty) || !key.isWellFormed()) this.#wrong("bad-key");
    if (keyTooLarge(key)) this.faults.push(fault(413, "key-too-large"));
    return key;
  }

  #number(name: string): number | null {
    if (!this.#has(name)) return null;
    const value = this.#fields[name];
    if (typeof value !== "number" || (name === "flags" && value === 2 ** 64)) this.#wrong("bad-field");
    else if (!Number.isSafeInteger(value) || value < 0) this.#wrong("bad-operation");
    return typeof value === "number" ? value : null;
  }

  #value(): Uint8Array {
    if (this.#has("value") === this.#has("base64")) this.#wrong("bad-field");
    const { value, base64 } = this.#fields;
    if (this.#has("value")) {
      if (typeof value !== "string" || !value.isWellFormed()) this.#wrong("bad-field");
      return encoder.encode(typeof value === "string" ? value : "");
    }
    if (typeof base64 !== "string" || !BASE64.test(base64)) {
      this.#wrong("bad-field");
      return new Uint8Array();
    }
    return Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  }

  #has(name: string): boolean {
    return Object.hasOwn(this.#fields, name);
  }

  #wrong(code: string): void {
    this.faults.push(fault(400, code));
  }
}
