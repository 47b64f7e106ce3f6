import { call } from "../../../support/process/http.ts";
import { until } from "../../../support/process/until.ts";
import type { MiniflareEdge } from "./miniflare-edge.ts";

/** What test/worker/support/counted-objects.ts counts of one object. */
export interface ObjectCounts {
  /** Times that the object was made. */
  readonly constructions: number;
  /** 1 while an alarm is set and has not rung. */
  readonly alarmIsPending: number;
  /** 1 while it is to ring within two seconds. */
  readonly alarmIsSoon: number;
  /** From the Worker in front, by fetch or RPC. */
  readonly requests: number;
  /** Calls from other objects. */
  readonly calls: number;
  /** Of these the ones with entries of the log. */
  readonly callsWithEntries: number;
  /** And those without entries that are the first after one with entries, and at least 50 ms later. */
  readonly callsAfterPause: number;
  readonly entries: number;
  /** Transactions that wrote something. */
  readonly transactions: number;
  /** By SQL and by `storage.kv`. */
  readonly rowsRead: number;
  /** The same; without alarms. */
  readonly rowsWritten: number;
  readonly alarmsSet: number;
  /** Before they rang. */
  readonly alarmsDeleted: number;
  readonly alarmsRung: number;
  /** Milliseconds in which an event was under way at it or a timer of its own was pending. */
  readonly awakeMs: number;
  /** 1 while one is. */
  readonly isAwake: number;
}

/** By the objects' ids, since the runtime was started. */
export async function countsOf(
  edge: MiniflareEdge,
  className = edge.className,
): Promise<Map<string, ObjectCounts>> {
  return new Map(Object.entries(await ask<Record<string, ObjectCounts>>(edge, `/counts/${className}`)));
}

/** The sums over all objects of a class, and their number. The answer stays small with thousands of objects. */
export function totalsOf(
  edge: MiniflareEdge,
  className = edge.className,
): Promise<ObjectCounts & { readonly objects: number }> {
  return ask(edge, `/totals/${className}`);
}

async function ask<Answer>({ url }: MiniflareEdge, path: string): Promise<Answer> {
  const { status, text } = await call(new URL(path, url).href);
  if (status !== 200) throw new Error(`${path}: ${status} ${text}`);
  return JSON.parse(text) as Answer;
}

export function difference(
  after: Map<string, ObjectCounts>,
  before: Map<string, ObjectCounts>,
): Map<string, ObjectCounts> {
  return new Map([...after].map(([id, now]) => [id, minus(now, before.get(id))]));
}

export function minus(after: ObjectCounts, before: ObjectCounts | undefined): ObjectCounts {
  const names = Object.keys(after) as (keyof ObjectCounts)[];
  return Object.fromEntries(names.map((name) => [name, after[name] - (before?.[name] ?? 0)])) as never;
}

/** Of all objects together. */
export function total(counts: Map<string, ObjectCounts>): ObjectCounts {
  return [...counts.values()].reduce((sum, one) => {
    const names = Object.keys(one) as (keyof ObjectCounts)[];
    return Object.fromEntries(names.map((name) => [name, sum[name] + one[name]])) as never;
  });
}

export interface QuietOptions {
  /** An alarm for later may be pending, as a leader has one for a member that is down. */
  readonly allowsAlarm?: boolean;
  readonly className?: string;
  /** How many objects must have been made; the nodes of the cluster unless given. */
  readonly objects?: number;
  readonly limitMs?: number;
}

/** No object has an alarm, a timer or anything to do; and then a look at what was counted until then. */
export async function quietCounts(
  edge: MiniflareEdge,
  options: QuietOptions = {},
): Promise<Map<string, ObjectCounts>> {
  const { allowsAlarm = false, className, objects = edge.cluster.nodes.length, limitMs } = options;
  const isQuiet = (count: ObjectCounts) =>
    count.isAwake + (allowsAlarm ? count.alarmIsSoon : count.alarmIsPending) === 0;
  const look = async () => {
    const totals = await totalsOf(edge, className);
    if (totals.objects !== objects || !isQuiet(totals)) return null;
    const counts = await countsOf(edge, className);
    return [...counts.values()].every(isQuiet) ? counts : null;
  };
  return await until(`no object is awake${allowsAlarm ? "" : " or has an alarm"}`, look, limitMs);
}

/** Waits until all objects are quiet, and evicts them. Resolves with what was counted until then. */
export async function evictAll(
  edge: MiniflareEdge,
  options: QuietOptions = {},
): Promise<Map<string, ObjectCounts>> {
  const counts = await quietCounts(edge, options);
  await edge.evict(counts.keys(), options.className);
  return counts;
}
