import { fieldsOf } from "../../../shared/util/json.ts";
import { readEntry } from "../evidence/entry.ts";
import type { RpcReply, RpcRequest } from "../evidence/rpcs/rpc.ts";
import { FIELD_NAMES } from "../evidence/rpcs/rpc.ts";
import { need } from "./check.ts";

/** Imitates a program's RPCs. Every message is a copy of one that the program has sent, with other values. */

export interface Identity {
  readonly id: string;
  readonly port: number;
}

export interface SampleRequest {
  readonly path: string;
  readonly body: unknown;
  readonly rpc: RpcRequest;
  readonly from: Identity;
  readonly to: Identity;
}

export interface SampleReply extends RpcReply {
  readonly request: SampleRequest;
  readonly status: number;
  readonly body: unknown;
}

/** Indexes are in the program's numbering. */
export type RequestValues = Partial<Record<keyof typeof FIELD_NAMES, unknown>>;

type Replacer = (name: string, value: unknown) => unknown;

const ID_FIELD = /^(id|from|to|sender|voter|(node|leader|candidate|follower|sender|server|voter|peer)(id)?)$/;
const SENDER_FIELD = /^(leader|candidate)(id)?$/;

/** Copies a JSON value. Arrays are not entered. `name` is in lower case, without underscores. */
function replaceFields(value: unknown, replace: Replacer, name = ""): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return replace(name, value);
  return Object.fromEntries(
    Object.entries(value).map(([key, inner]) => [
      key,
      replaceFields(inner, replace, key.replaceAll("_", "").toLowerCase()),
    ]),
  );
}

export function flatFields(body: unknown): Map<string, unknown> {
  const fields = new Map<string, unknown>();
  replaceFields(body, (name, value) => fields.set(name, value));
  return fields;
}

function roleOf(name: string): keyof RequestValues | undefined {
  return (Object.keys(FIELD_NAMES) as (keyof RequestValues)[]).find((role) =>
    FIELD_NAMES[role].includes(name),
  );
}

/** Describes a request by its route, its fields, and the values that may mark a type: flags, words and small numbers. */
export function kindOf({ rpc, body }: SampleRequest): string {
  const isMark = (name: string, value: unknown): boolean =>
    roleOf(name) === undefined && /^(\D*|\d\d?)$/.test(String(value));
  return [
    rpc.route,
    ...[...flatFields(body)].map(([name, value]) => name + (isMark(name, value) ? value : "")),
  ].join();
}

/** Returns the number that a program may use for A, which is 0 or 1, from one of A's requests. */
function firstNumberIn({ body }: SampleRequest): number {
  return [...flatFields(body)].some(
    ([name, value]) => SENDER_FIELD.test(name) && /^\D*0$/.test(String(value)),
  )
    ? 0
    : 1;
}

/** Replaces a node's id or port. A program may number the nodes from `first`, as in 1 or node1. */
function renamed(
  name: string,
  value: unknown,
  pairs: readonly (readonly [Identity, Identity])[],
  first: number,
): unknown {
  const numberOf = ({ id }: Identity): number => "ABC".indexOf(id) + first;
  for (const [before, after] of pairs) {
    const [, prefix, number] = (ID_FIELD.test(name) && /^([a-z_-]*)(\d)$/i.exec(String(value))) || [];
    if (Number(number) === numberOf(before))
      return typeof value === "number" ? numberOf(after) : `${prefix}${numberOf(after)}`;
    if (value === before.port) return after.port;
    if (typeof value !== "string") continue;
    const text = value
      .replace(new RegExp(`(?<![A-Z\\d])${before.id}$`), after.id)
      .replace(new RegExp(`\\b${before.port}\\b`), String(after.port));
    if (text !== value) return text;
  }
  return value;
}

/** Returns the node's own request as `sender` would send it to the node. */
export function requestFrom(sender: Identity, sample: SampleRequest, values: RequestValues): unknown {
  const pairs = [[sample.from, sender] as const, [sample.to, sample.from] as const];
  const first = firstNumberIn(sample);
  let namesSender = false;
  const body = replaceFields(sample.body, (name, value) => {
    const role = roleOf(name);
    if (role === "entries" && !Array.isArray(value)) return value;
    if (role !== undefined) return values[role] ?? value;
    if (value === sample.rpc.term && /term/.test(name)) return values.term;
    const isSender = renamed(name, value, pairs.slice(0, 1), first) !== value;
    need(
      isSender || !/^candidate(id)?$/.test(name),
      "the lab does not understand the candidate ID in RequestVote",
    );
    namesSender ||= isSender;
    return renamed(name, value, pairs, first);
  });
  need(namesSender || sample.rpc.type !== "vote", "the lab found no candidate ID in RequestVote");
  return body;
}

/** Returns the node's own request with another position in the log. */
export function withValues(
  sample: SampleRequest,
  values: { readonly prevLogIndex: number; readonly prevLogTerm: number },
): SampleRequest {
  const body = replaceFields(sample.body, (name, value) => (values as RequestValues)[roleOf(name)!] ?? value);
  return { ...sample, body, rpc: { ...sample.rpc, ...values } };
}

/** Whether a refusal has numbers that describe the log, such as conflictIndex. */
export function hasHints({ body }: SampleReply): boolean {
  return [...flatFields(body)].some(
    ([name, value]) => typeof value === "number" && roleOf(name) !== "term" && !ID_FIELD.test(name),
  );
}

interface ReplyValues {
  readonly term: number;
  readonly isYes: boolean;
  /** New values for fields such as matchIndex. */
  readonly more?: ReadonlyMap<string, number>;
}

/** Returns the node's own reply as the receiver of `request` would send it. */
export function replyTo(request: SampleRequest, sample: SampleReply, values: ReplyValues): unknown {
  const pairs = [[sample.request.to, request.to] as const, [sample.request.from, request.from] as const];
  const [asked, askedThen] = [flatFields(request.body), flatFields(sample.request.body)];
  return replaceFields(sample.body, (name, value) => {
    const more = values.more?.get(name);
    if (more !== undefined) return more;
    if (roleOf(name) === "term") return values.term;
    if (value === sample.request.rpc.term && /term/.test(name)) return request.rpc.term;
    if (askedThen.get(name) === value && !ID_FIELD.test(name)) return asked.get(name) ?? value;
    return value === sample.isYes ? values.isYes : renamed(name, value, pairs, firstNumberIn(request));
  });
}

/** Returns the entries of an AppendEntries as the program wrote them. */
export function rawEntries({ body }: SampleRequest): unknown[] {
  const found = [...flatFields(body)].find(
    ([name, value]) => roleOf(name) === "entries" && Array.isArray(value),
  );
  return (found?.[1] ?? []) as unknown[];
}

/** Copies an entry into another term, and moves it by `shift` positions. */
export function entryIn(term: number, sample: unknown, shift: number): unknown {
  const moved = (name: string, value: unknown): unknown =>
    /^(log)?(index|idx)$/.test(name) && typeof value === "number" ? value + shift : value;
  const entry = Array.isArray(sample)
    ? sample.with(0, term)
    : replaceFields(fieldsOf(sample), (name, value) => (name === "term" ? term : moved(name, value)));
  need(
    readEntry(sample).term !== null && readEntry(entry).term === term,
    "the lab found no term in an entry",
  );
  return entry;
}

/** Returns the fields outside Figure 2 whose numbers differ between two messages, with the differences. */
export function otherChanges(before: unknown, after: unknown, areReplies = false): Map<string, number> {
  const earlier = flatFields(before);
  const changes = new Map<string, number>();
  for (const [name, value] of flatFields(after)) {
    // A reply may give its matchIndex the name of a request's field.
    const isKnown = areReplies ? roleOf(name) === "term" : roleOf(name) !== undefined;
    const isOther = !isKnown && !ID_FIELD.test(name) && !/port$/.test(name);
    if (isOther && typeof value !== "string" && JSON.stringify(value) !== JSON.stringify(earlier.get(name)))
      changes.set(name, Number(value) - Number(earlier.get(name)));
  }
  return changes;
}

/** Skips the scenario if a field of AppendEntries changes in a way that the lab cannot imitate. */
export function needKnownFields(before: SampleRequest, after: SampleRequest): void {
  const changes = otherChanges(before.body, after.body);
  const keys = JSON.stringify(after.body).match(/\w+(?=":)/g) ?? [];
  const names = [...new Set(keys)].filter((key) => changes.has(key.replaceAll("_", "").toLowerCase()));
  const lack = after.rpc.prevLogIndex === null ? "AppendEntries has no prevLogIndex, and " : "";
  const fields = `${names.length === 1 ? "field" : "fields"} ${names.join(", ")}`;
  need(changes.size === 0, `${lack}the lab does not understand the ${fields} of AppendEntries`);
}
