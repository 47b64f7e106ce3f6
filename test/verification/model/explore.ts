import type { Message, NodeId } from "../../../shared/raft/types.ts";
import type { Broken, History } from "../../shared/raft/support/invariants.ts";
import { broken, historyAfter } from "../../shared/raft/support/invariants.ts";
import type { Bounds } from "./bounds.ts";
import { allRenamings, Interned, mixed, noRenaming } from "./interned.ts";
import { hibernatingKey, localKey, localKeyWithRounds, messageKey, messageKeyWithRound } from "./keys.ts";
import type { Core, Local, Outcome } from "./local.ts";
import {
  campaign,
  completableWrites,
  crash,
  ids,
  open,
  persist,
  propose,
  read,
  receive,
  replaced,
  request,
  timeout,
  transfer,
  votersOf,
} from "./local.ts";
import { code, describeMove, kind, restartOf, restartsOf } from "./moves.ts";
import { NumberSet } from "./number-set.ts";
import type { Facts } from "./promises.ts";
import { factsOf, firstHistory, staleRead, standingOf } from "./promises.ts";

export interface Report {
  readonly states: number;
  readonly transitions: number;
  /** The numbers of distinct node states and distinct messages, without symmetry reduction. */
  readonly locals: number;
  readonly messages: number;
  readonly depth: number;
  readonly seconds: number;
  /** The sets of voters that have committed an entry, such as "ABD". */
  readonly voters: readonly string[];
  /** Who has committed an entry or answered a read, such as "replaced commits" or "follower reads". */
  readonly reached: readonly string[];
  readonly complete: boolean;
  readonly violation: {
    readonly rule: string;
    readonly detail: string;
    readonly trace: readonly string[];
  } | null;
}

interface World {
  /** The nodes in the order of `ids`, then the replaced instances that still run. */
  readonly nodes: readonly number[];
  readonly letters: readonly number[];
  readonly history: number;
  readonly campaigns: number;
  readonly proposals: number;
  readonly crashes: number;
  readonly duplicates: number;
  readonly heartbeats: number;
  readonly transfers: number;
  readonly requests: number;
  readonly reads: number;
}

interface Step {
  readonly local: number;
  readonly sent: readonly number[];
  readonly answersRead: boolean;
  readonly stale: Broken | null;
}

/** Breadth-first search over all states within the bounds, up to renamings of the nodes (symmetry reduction). */
export function explore(core: Core, bounds: Bounds): Report {
  const began = performance.now();
  const facts: Facts[] = [];
  const { hibernation } = bounds;
  const hibernates = hibernation !== undefined;
  const [renamings, keyOfLocal, keyOfMessage] = keysFor(bounds);
  const locals = new Interned<Local>(
    renamings,
    (local, rename) => `${rename(local.id)}:${keyOfLocal(local, rename)}`,
    (local) => facts.push(factsOf(local)),
  );
  const letters = new Interned<Message>(renamings, keyOfMessage);
  const histories = new Interned<History>(
    renamings,
    ({ leaders, committed }, rename) =>
      `${leaders.map((id) => (id === null ? "-" : rename(id))).join("")}|${committed.join()}`,
  );
  const steps = new Map<number, Step>();
  const reached = new Set<string>();
  const seen = new NumberSet();
  // Where a state came from: the number of the state before, and the step taken.
  const parents: number[] = [];
  const taken: number[] = [];
  let queue: { world: World; number: number }[] = [];
  let transitions = 0;
  let depth = 0;
  let violation: Report["violation"] = null;

  const hashOf = (world: World): number => {
    let least = Number.POSITIVE_INFINITY;
    const spent = ((world.campaigns * 8 + world.proposals) * 8 + world.crashes) * 8 + world.duplicates;
    const budgets = mixed(
      (((spent * 8 + world.heartbeats) * 8 + world.transfers) * 8 + world.requests) * 8 + world.reads,
    );
    const history = histories.hashes[world.history] as Uint32Array;
    for (let i = 0; i < 2 * renamings.length; i += 2) {
      let low = budgets + (history[i] as number);
      let high = history[i + 1] as number;
      for (const node of world.nodes) {
        const lanes = locals.hashes[node] as Uint32Array;
        low += lanes[i] as number;
        high += lanes[i + 1] as number;
      }
      for (const letter of world.letters) {
        const lanes = letters.hashes[letter] as Uint32Array;
        low += lanes[i] as number;
        high += lanes[i + 1] as number;
      }
      const hash = (high & 0x1fffff) * 0x1_0000_0000 + (low >>> 0);
      if (hash < least) least = hash;
    }
    return least;
  };

  const mayCrash = (node: number, crashes: number): boolean => {
    const { id, isReplaced } = facts[node] as Facts;
    return crashes < bounds.crashes && !isReplaced && (hibernation?.restarts.includes(id) ?? true);
  };

  /** While a node may still crash, its writes are asynchronous. After that they complete at once. */
  const stepOf = (node: number, move: number, crashes: number, happen: (local: Local) => Outcome): Step => {
    const fastDisk = !mayCrash(node, crashes);
    const key = (node * 2 + Number(fastDisk)) * 0x8000_0000 + move;
    const known = steps.get(key);
    if (known !== undefined) return known;
    let { local, sent, reads = [] } = happen(locals.values[node] as Local);
    while (fastDisk && completableWrites(local) > 0) {
      const after = persist(local);
      local = after.local;
      sent = [...sent, ...after.sent];
      reads = [...reads, ...(after.reads ?? [])];
    }
    const step = {
      local: locals.number(local),
      sent: sent.map((message) => letters.number(message)),
      answersRead: reads.some(({ readId, readIndex }) => readId > 0 && readIndex !== null),
      stale: staleRead(local.id, reads),
    };
    steps.set(key, step);
    return step;
  };

  /** Adds the sent messages to those in flight: each message once, and no more than a link holds. */
  const posted = (
    under: readonly number[],
    sent: readonly number[],
    nodes: readonly number[],
  ): readonly number[] => {
    let result = under;
    for (const letter of sent) {
      const { from, to } = letters.values[letter] as Message;
      if (bounds.cuts?.some((pair) => pair.includes(from) && pair.includes(to))) continue;
      const { durableTerm } = facts[nodes[ids.indexOf(to)] as number] as Facts;
      if (result.includes(letter) || isOver(letter, durableTerm)) continue;
      const same = result.filter((other) => {
        const message = letters.values[other] as Message;
        return message.from === from && message.to === to;
      });
      result = [...result, letter];
      if (same.length < bounds.linkCapacity) continue;
      const lost = [...same, letter].reduce((least, other) => (older(other, least) ? other : least));
      result = result.filter((other) => other !== lost);
    }
    return result;
  };
  const older = (one: number, other: number) => {
    const [first, second] = [letters.values[one] as Message, letters.values[other] as Message];
    return first.term < second.term || (first.term === second.term && one < other);
  };

  const visit = (world: World, from: number, step: number): boolean => {
    const hash = hashOf(world);
    if (!seen.add(hash)) return false;
    queue.push({ world, number: parents.length });
    parents.push(from);
    taken.push(step);
    return true;
  };

  /** Applies a step, and returns whether all invariants hold afterwards. */
  const go = (
    world: World,
    number: number,
    at: number,
    code: number,
    step: Step,
    next: Partial<World>,
  ): boolean => {
    transitions++;
    const nodes = (next.nodes ?? world.nodes).with(at, step.local);
    const moved = facts[step.local] as Facts;
    const before = histories.values[world.history] as History;
    const after = historyAfter(before, moved);
    const history = after === before ? world.history : histories.number(after);
    let under = posted(next.letters ?? world.letters, step.sent, nodes);
    if (!moved.isReplaced && moved.durableTerm > (facts[world.nodes[at] as number] as Facts).durableTerm) {
      const to = ids[at];
      under = under.filter(
        (letter) => (letters.values[letter] as Message).to !== to || !isOver(letter, moved.durableTerm),
      );
    }
    if (step.answersRead) reached.add(`${standingOf(moved)} reads`);
    if (after.committed !== before.committed) reached.add(`${standingOf(moved)} commits`);
    const isNew = visit({ ...world, ...next, nodes, letters: under, history }, number, code);
    // A visited state was checked already. A read's result is not part of the state, so a stale read must still be reported.
    if (!isNew && step.stale === null) return true;
    const found =
      step.stale ??
      broken(
        before,
        nodes.map((node) => facts[node] as Facts),
        at,
      );
    if (found) violation = { ...found, trace: retrace(number, code) };
    return found === null;
  };

  /** A response from a term that has durably ended has no effect, whenever it arrives. A replaced instance may still be in that term. */
  const isOver = (letter: number, durableTerm: number): boolean => {
    if (hibernation?.runsOn) return false;
    const message = letters.values[letter] as Message;
    if (message.type === "AppendEntriesResponse") return message.term < durableTerm;
    if (message.type !== "RequestVoteResponse") return false;
    return Math.max(message.requestTerm, message.term) < durableTerm;
  };

  /** Makes one move of the instance at `at`. Returns whether all invariants hold afterwards. */
  type Move = (
    what: number,
    rest: number,
    happen: (local: Local) => Outcome,
    next: Partial<World>,
  ) => boolean;

  const expand = (world: World, number: number): boolean =>
    world.nodes.every((node, at) => {
      const move: Move = (what, rest, happen, next) => {
        const step = stepOf(node, code(what, 0, rest), next.crashes ?? world.crashes, happen);
        // A request that changes nothing is made again later, as a node does it.
        if (what === kind.request && step.local === node) return true;
        return go(world, number, at, code(what, at, rest), step, next);
      };
      return deliver(world, node, move) && act(world, node, move) && restart(world, node, move);
    });

  const deliver = (world: World, node: number, move: Move): boolean => {
    const { id, isReplaced } = facts[node] as Facts;
    for (const letter of world.letters) {
      const message = letters.values[letter] as Message;
      if (message.to !== id || (isReplaced && !isResponse(message))) continue;
      const arrive = (local: Local) => receive(local, message);
      const rest = world.letters.filter((other) => other !== letter);
      if (!move(kind.deliver, letter, arrive, { letters: rest })) return false;
      if (world.duplicates === bounds.duplicates) continue;
      if (!move(kind.repeat, letter, arrive, { duplicates: world.duplicates + 1 })) return false;
    }
    return true;
  };

  const act = (world: World, node: number, move: Move): boolean => {
    const { id, role, writes, isReplaced } = facts[node] as Facts;
    const { campaigns, proposals, heartbeats, transfers, requests, reads } = world;
    if (writes > 0 && !move(kind.persist, 0, persist, {})) return false;
    if (!isReplaced && hibernation?.readers[reads]?.includes(id)) {
      const committed = (histories.values[world.history] as History).committed.length;
      if (!move(kind.read, committed, (local) => read(local, committed), { reads: reads + 1 })) return false;
    }
    if (role !== "Leader") {
      if (campaigns === bounds.campaigns || bounds.candidates?.[campaigns]?.includes(id) === false)
        return true;
      return move(kind.campaign, 0, bounds.preVotes ? timeout : campaign, { campaigns: campaigns + 1 });
    }
    // A replaced instance gets commands too, because a command that arrived before the replacement may still be queued.
    if (proposals < bounds.proposals) {
      const name = hibernates ? proposals : 0;
      const command = (local: Local) => propose(local, hibernates ? "abcdefgh"[name] : undefined);
      if (!move(kind.propose, name, command, { proposals: proposals + 1 })) return false;
    }
    if (heartbeats < bounds.heartbeats && !move(kind.heartbeat, 0, timeout, { heartbeats: heartbeats + 1 }))
      return false;
    if (transfers < bounds.transfers && !move(kind.transfer, 0, transfer, { transfers: transfers + 1 }))
      return false;
    const asked = bounds.requests?.[requests];
    if (asked === undefined) return true;
    return move(kind.request, requests, (local) => request(local, asked), { requests: requests + 1 });
  };

  const restart = (world: World, node: number, move: Move): boolean => {
    if (!mayCrash(node, world.crashes)) return true;
    return restartsOf((facts[node] as Facts).writes, hibernates).every((number) => {
      const how = restartOf(number);
      const old = hibernation?.runsOn
        ? [locals.number(replaced(locals.values[node] as Local, how.kept))]
        : [];
      const next = { crashes: world.crashes + 1, nodes: [...world.nodes, ...old] };
      return move(kind.crash, number, (local) => crash(core, local, how), next);
    });
  };

  const retrace = (number: number, last: number): string[] => {
    const codes = [last];
    for (let at = number; (parents[at] as number) >= 0; at = parents[at] as number)
      codes.push(taken[at] as number);
    return codes.reverse().map((move) => describeMove(move, bounds, letters.values));
  };

  const opened = bounds.openings.map((opening, i) =>
    locals.number(open(core, ids[i] as NodeId, opening, hibernates)),
  );
  const initialMembers = votersOf(locals.values[0]?.log[0]?.configuration ?? null);
  visit(
    {
      nodes: opened,
      letters: [],
      history: histories.number(facts.reduce(historyAfter, firstHistory(initialMembers))),
      campaigns: 0,
      proposals: 0,
      crashes: 0,
      duplicates: 0,
      heartbeats: 0,
      transfers: 0,
      requests: 0,
      reads: 0,
    },
    -1,
    0,
  );
  const limit = bounds.maxStates ?? Number.POSITIVE_INFINITY;
  search: while (queue.length > 0) {
    const level = queue;
    queue = [];
    for (const { world, number } of level) {
      if (seen.size > limit || !expand(world, number)) break search;
    }
    depth++;
  }
  const voters = histories.values.flatMap(({ committed }) => committed.map(([, , all]) => all.join("")));
  return {
    voters: [...new Set(voters)].sort(),
    reached: [...reached].sort(),
    states: seen.size,
    transitions,
    locals: locals.values.length,
    messages: letters.values.length,
    depth,
    seconds: (performance.now() - began) / 1000,
    complete: violation === null && seen.size <= limit,
    violation,
  };
}

/** Only a response can reach a replaced instance: a request starts a new RPC, which goes to its successor. */
function isResponse({ type }: Message): boolean {
  return type.endsWith("Response");
}

function keysFor({ hibernation, openings }: Bounds) {
  if (hibernation) return [noRenaming, hibernatingKey, messageKeyWithRound] as const;
  if (openings.length > 3) return [noRenaming, localKeyWithRounds, messageKeyWithRound] as const;
  return [allRenamings, localKey, messageKey] as const;
}
