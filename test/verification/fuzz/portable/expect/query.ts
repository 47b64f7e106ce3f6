import type { SentRequest } from "../request.ts";
import type { Circumstances, Fault } from "./expectation.ts";
import { fault } from "./expectation.ts";
import { expireInMs } from "./expiry.ts";

/** The generated parameters that no write refuses as unknown. A misplaced `expire-in` is a fault of its own. */
const OF_EVERY_WRITE = ["timeout", "token", "dc", "ns", "wait", "stale", "consistent", "expire-in"];

/** Parses a request's query parameters, and collects the faults of those that are read. */
export class Query {
  readonly faults: Fault[] = [];
  readonly #parameters: URLSearchParams;
  readonly #text: string;

  constructor({ target }: SentRequest) {
    const start = target.indexOf("?");
    this.#text = start < 0 ? "" : target.slice(start + 1);
    this.#parameters = new URLSearchParams(this.#text);
    for (const name of ["index", "wait"])
      if (this.#parameters.getAll(name).join() === "") this.#parameters.delete(name);
  }

  checkEncoding(): void {
    if (!decodes(this.#text)) this.faults.push(fault(400, "bad-query"));
  }

  /** The names of the parameters. With `wait`, `index` belongs to a blocking read, and a write ignores it. */
  get #names(): string[] {
    return [...this.#parameters.keys()].filter((name) => name !== "index" || !this.#parameters.has("wait"));
  }

  /** Records the faults of a write whose route reads the parameters `own`. */
  checkWrite(request: SentRequest, own: readonly string[]): void {
    this.checkScope(request);
    if (this.#names.some((name) => !own.includes(name) && !OF_EVERY_WRITE.includes(name))) this.wrong();
    if (["if-match", "if-none-match"].some((name) => headerOf(request, name) !== null))
      this.faults.push(fault(400, "bad-header"));
  }

  /** Records a fault if a key route is asked for another datacenter or namespace. */
  checkScope(request: SentRequest): void {
    const namesOther = (name: string, only: string) =>
      this.#parameters.getAll(name).some((given) => given !== "" && given !== only);
    if (namesOther("dc", "dc1")) this.faults.push(fault(500, "unknown-datacenter"));
    if (namesOther("ns", "default")) this.wrong();
    if ((headerOf(request, "x-consul-namespace") || "default") !== "default")
      this.faults.push(fault(400, "bad-header"));
  }

  has(name: string): boolean {
    return this.#parameters.has(name);
  }

  text(name: string): string | null {
    const all = this.#parameters.getAll(name);
    if (all.length > 1) this.wrong();
    return all[0] ?? null;
  }

  flag(name: string): boolean {
    const text = this.text(name);
    return text !== null && !["false", "0", "no", "off"].includes(text.toLowerCase());
  }

  number(name: string): number | null {
    const text = this.text(name);
    if (text === null) return null;
    if (!/^[0-9]{1,16}$/.test(text) || BigInt(text) >= 2n ** 53n) this.wrong();
    return Number(text);
  }

  /** Parses a duration. `units` maps each unit to milliseconds, with "" for a bare number. */
  timeMs(name: string, pattern: RegExp, units: Readonly<Record<string, number>>): number | null {
    const text = this.text(name);
    if (text === null) return null;
    if (!pattern.test(text)) this.wrong();
    let ms = 0;
    for (const [, amount, unit = ""] of text.matchAll(/([0-9.]+)([a-z]*)/g))
      ms += Number(amount) * (units[unit] ?? 0);
    return ms;
  }

  /** `?expire-in=`, which only a put may have. */
  expireInMs(isPut: boolean): number | null {
    const all = this.#parameters.getAll("expire-in");
    const ms = isPut && all.length === 1 ? expireInMs(all[0]) : null;
    if (all.length > 0 && ms === null) this.faults.push(fault(400, "bad-expiry"));
    return ms;
  }

  /** `?timeout=`: 1 ms to 60 s. */
  timeoutMs(): number {
    const ms = this.timeMs("timeout", /^[0-9]{1,9}(ms|s)?$/, { "": 1, ms: 1, s: 1000 });
    if (ms !== null && (ms < 1 || ms > 60_000)) this.wrong();
    return ms ?? 5000;
  }

  wrong(): void {
    this.faults.push(fault(400, "bad-parameter"));
  }
}

export function decodes(text: string): boolean {
  try {
    decodeURIComponent(text);
    return true;
  } catch {
    return false;
  }
}

/** Returns a header's value. Repeated headers are joined into one list. */
export function headerOf({ headers }: SentRequest, name: string): string | null {
  const found = headers.filter(([one]) => one.toLowerCase() === name);
  return found.length === 0 ? null : found.map(([, value]) => value.trim()).join(", ");
}

/** Returns the faults that the `raft-forward` header causes. */
export function forwardFaults(request: SentRequest, { leads }: Circumstances): Fault[] {
  const value = headerOf(request, "raft-forward");
  if (value === null) return [];
  if (value.toLowerCase() !== "never") return [fault(400, "bad-header")];
  return leads ? [] : [fault(403, "not-leader")];
}

/** Returns a fault if the body exceeds the size limit. */
export function sizeFaults(request: SentRequest, limitBytes: number): Fault[] {
  const announced = Number(headerOf(request, "content-length") ?? 0);
  const size = request.body?.length ?? 0;
  return announced > limitBytes || size > limitBytes ? [fault(413, "body-too-large")] : [];
}
