import { expect } from "vitest";
import { Client } from "../../../../shared/client/client.ts";
import type { Lock } from "../../../../shared/client/lock/held-lock.ts";
import type { Send } from "../../../../shared/client/transport/exchange.ts";
import { MIN_KEPT_MS } from "../../../../shared/protocol/idempotency-key.ts";
import { SESSION_DESTROYED_HEADER } from "../../../../shared/protocol/lock-requests.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { contended } from "./queue-support.ts";
import { breakOff, pause } from "./support.ts";

export const UUID_V4 = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;

/** Without a lock-delay, a copy that wrongly frees a lock shows as a second holder at once. */
const TERMS = { ttlMs: 2_000, lockDelayMs: 0 };
/** A copy arrives during its turn, soon after it, around the time limit of its idempotency key, or after that limit. */
const COPY_DELAYS_MS = [
  [0, 30],
  [30, 2_000],
  [MIN_KEPT_MS - 500, MIN_KEPT_MS + 500],
  [MIN_KEPT_MS + 500, MIN_KEPT_MS + 3_000],
] as const;

const chance = (share: number): boolean => Math.random() < share;
const anyOf = <Item>(items: readonly Item[]): Item => items[Math.floor(Math.random() * items.length)]!;

/**
 * Runs one contender for each of `libraries`, in real or virtual time. Each mostly takes a lock of its own, and sometimes
 * another's. Their proxy loses, delays and duplicates writes, and sends the copies to any node.
 */
export class UncontendedHistory {
  /** `short…` counts responses that took one request. `…Copies` counts copies of first requests whose session had ended. */
  readonly counts = { turns: 0, shortLocks: 0, shortReleases: 0, timelyCopies: 0, overdueCopies: 0 };
  readonly #nodes: readonly string[];
  readonly #send: Send;
  readonly #observer: Client;
  readonly #names: readonly string[];
  /** The holders by session, in the order of their turns. */
  readonly #holders = new Map<string, Lock>();
  /** The sessions whose destruction a client was told of. After a release that fails, a session lasts until it expires. */
  readonly #ended = new Set<string>();
  readonly #faults: string[] = [];
  readonly #contenders: Promise<void>[];
  readonly #copies: Promise<void>[] = [];
  #isOver = false;

  constructor(nodes: readonly string[], send: Send, libraries: readonly (typeof Client)[]) {
    this.#nodes = nodes;
    this.#send = send;
    this.#observer = new Client({ nodes, fetch: send, timeoutMs: 30_000 });
    this.#names = libraries.map((_, at) => `job${at}`);
    this.#contenders = libraries.map((Library, at) => {
      const client = new Library({ nodes, fetch: (request) => this.#proxy(request), timeoutMs: 30_000 });
      return this.#contend(client, this.#names[at]!).catch((error) => this.#fail(error));
    });
  }

  /** Returns a condition that holds after `count` more turns, or after a fault. */
  hasMoreTurns(count: number): () => boolean {
    const target = this.counts.turns + count;
    return () => this.counts.turns >= target || this.#faults.length > 0;
  }

  /** Stops the contenders, waits for the last copy, and checks the history. */
  async check(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#contenders);
    await Promise.all(this.#copies);
    for (const session of this.#ended) await this.#checkFormerHolder(session);
    expect(this.#faults).toEqual([]);
    const formerHolders = [...this.#holders.keys()].filter((session) => this.#ended.has(session));
    expect(formerHolders.length).toBeGreaterThan(0.8 * this.counts.turns);
    expect(this.counts.timelyCopies).toBeGreaterThan(0);
    expect(this.counts.overdueCopies).toBeGreaterThan(0);
  }

  async #contend(client: Client, own: string): Promise<void> {
    while (!this.#isOver) {
      const name = chance(0.8) ? own : anyOf(this.#names);
      const stop = new AbortController();
      if (chance(0.1)) setTimeout(() => stop.abort(), 30 * Math.random());
      const options = { ...TERMS, signal: stop.signal };
      const lock = await client[chance(0.7) ? "lock" : "tryLock"](name, options).catch((error: unknown) => {
        if (error !== stop.signal.reason) throw error;
        return null;
      });
      if (lock !== null) await this.#hold(lock);
      await pause(150 * Math.random());
    }
  }

  async #hold(lock: Lock): Promise<void> {
    const { name, token, session } = lock;
    for (const earlier of this.#holders.values()) {
      if (earlier.name !== name) continue;
      if (!earlier.lost.aborted) this.#fail(`the holders ${earlier.token} and ${token} overlap`);
      if (earlier.token >= token) this.#fail(`the token ${token} follows ${earlier.token}`);
    }
    if (!UUID_V4.test(session)) this.#fail(`${session} is not a version 4 UUID`);
    if (this.#holders.has(session)) this.#fail(`two turns have the session ${session}`);
    this.#holders.set(session, lock);
    this.counts.turns++;
    await pause(30 * Math.random());
    if (chance(0.2) && !(await this.#passes(lock)) && !lock.lost.aborted)
      this.#fail(`the holder ${token} fails check-session`);
    await lock.release();
  }

  async #proxy(request: Request): Promise<Response> {
    if (request.method === "GET") return await this.#send(request);
    const body = await request.clone().text();
    const session = /destroy\/([^?]+)/.exec(request.url)?.[1] ?? /"Session":"([^"]+)/.exec(body)?.[1];
    const isFirst = body.includes('"Acquire"');
    if (chance(isFirst ? 0.8 : 0.3))
      this.#copies.push(this.#copy(request, body, isFirst ? session : undefined));
    if (chance(0.1)) await pause(100 * Math.random());
    if (chance(0.03)) breakOff();
    const reply = await this.#send(request);
    if (chance(0.03)) breakOff();
    const isShortRelease = reply.headers.has(SESSION_DESTROYED_HEADER);
    if (isFirst && reply.headers.has("raft-lock-token")) this.counts.shortLocks++;
    if (isShortRelease) this.counts.shortReleases++;
    // A destroy with an idempotency key may be a repeat of the creation, which destroys nothing.
    if (isShortRelease || (reply.ok && /destroy\/(?!.*-call-)/.test(request.url))) this.#ended.add(session!);
    return reply;
  }

  /** Delivers a request again. `named` is the session that it asks to create, if any. */
  async #copy({ url, method, headers }: Request, body: string, named: string | undefined): Promise<void> {
    const [fromMs, toMs] = anyOf(COPY_DELAYS_MS);
    const delayMs = fromMs + (toMs - fromMs) * Math.random();
    await pause(delayMs);
    const { pathname, search } = new URL(url);
    const copy = new Request(anyOf(this.#nodes) + pathname + search, { method, headers, body });
    const hadEnded = named !== undefined && this.#ended.has(named);
    const isAnswered = await this.#send(copy)
      .then((reply) => reply.arrayBuffer().then(() => reply.status < 500))
      .catch(() => false);
    if (!hadEnded) return;
    if (isAnswered) this.counts[delayMs < MIN_KEPT_MS ? "timelyCopies" : "overdueCopies"]++;
    await this.#checkFormerHolder(named).catch((error) => this.#fail(error));
  }

  async #checkFormerHolder(session: string): Promise<void> {
    const lock = this.#holders.get(session);
    if (lock !== undefined && (await this.#passes(lock)))
      this.#fail(`the former holder ${lock.token} passes check-session`);
  }

  async #passes({ name, session }: Lock): Promise<boolean> {
    return (await this.#observer.txn([{ verb: "check-session", key: name, session }])).ok;
  }

  #fail(fault: unknown): void {
    this.#faults.push(String(fault));
  }
}

/** Checks a history on three nodes in virtual time. The leader crashes twice, and then all nodes do. */
export async function checkUncontendedHistory(libraries: readonly (typeof Client)[]): Promise<void> {
  const { world, nodes, counted, crash, wall, remains } = await contended(["A", "B", "C"]);
  wall.aheadMs = world.leader.node.lastEntryTime - world.now;
  const history = new UncontendedHistory(nodes, counted, libraries);
  for (const isTotal of [false, false, true]) {
    await world.until(history.hasMoreTurns(30), 120_000);
    const victims = isTotal ? world.machines : [world.leader];
    for (const machine of victims) crash(machine);
    await world.run(1_000);
    for (const machine of victims) await machine.start();
  }
  await world.until(history.hasMoreTurns(30), 120_000);
  await world.answer(new Waiting(history.check()), 120_000);

  const { turns, shortLocks, shortReleases } = history.counts;
  const currentShare = libraries.filter((Library) => Library === Client).length / libraries.length;
  expect(Math.min(shortLocks, shortReleases)).toBeGreaterThan(0.4 * currentShare * turns);
  await world.until(() => world.leader.store.leaderTimers?.running.size === 0);
  expect(await remains()).toEqual([]);
}
