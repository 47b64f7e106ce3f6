import { candidateText, leaderText, NO_LEADER } from "../event-words.ts";
import type { ShownNode } from "../shown.ts";
import { majorityOf } from "../words.ts";
import { entryName } from "./names.ts";
import type { SimNode } from "./sim-node.ts";
import type { Simulation } from "./simulation.ts";

/**
 * While a scenario suspends election timeouts, a timer is drawn as elapsed by at most this fraction, so that it does not
 * look expired.
 */
const HELD_SILENCE = 0.85;

/**
 * Converts the simulation's nodes for the views. With `showsAll`, the logs include Raft's own entries and use Raft's
 * indexes. Otherwise they hold only commands, numbered from 0, as in /status.
 */
export function shownNodes(simulation: Simulation, drawnMs: number, showsAll: boolean): ShownNode[] {
  const { leader, groups } = simulation;
  const peers = leader?.raft?.view().peers ?? [];
  return simulation.nodes.map((node) => {
    const { id, raft, isCutOff, hardState, commitIndex, deadline, waitsSince } = node;
    const entries = node.entries.filter(({ kind }) => showsAll || kind === "command");
    const logStart = Number(showsAll);
    const progress = peers.find((peer) => peer.id === id);
    const shownIndex = (index: number) =>
      showsAll ? index : leader!.entries.slice(0, index).filter(({ kind }) => kind === "command").length - 1;
    const silence = raft === null ? 0 : (drawnMs - waitsSince) / Math.max(1, deadline - waitsSince);
    return {
      id,
      role: roleOf(simulation, node),
      isLive: raft !== null,
      isOutdated: false,
      isCutOff,
      ...(groups.length > 1 && { group: node.group + 1 }),
      ...(progress && {
        progress: {
          matchIndex: shownIndex(progress.matchIndex),
          nextIndex: shownIndex(progress.nextIndex - 1) + 1,
        },
      }),
      isAsleep: false,
      waitsFor: "",
      silence: Math.min(simulation.holdsTimeouts ? HELD_SILENCE : 1, silence),
      state: {
        term: hardState.term,
        leader: raft?.leader ?? null,
        commitIndex: entries.filter(({ index }) => index <= commitIndex).length + logStart - 1,
        logStart,
        log: entries.map((entry) => ({ term: entry.term, cmd: entryName(entry) })),
      },
    };
  });
}

function roleOf({ leader }: Simulation, { id, raft }: SimNode): string {
  if (leader?.raft?.configuration?.removed?.some((one) => one.id === id)) return "Removed";
  if (raft === null) return "Down";
  const isLearner = raft.configuration?.learners?.some((one) => one.id === id);
  return isLearner ? "Learner" : raft.role;
}

/** Returns the headline, which says which node leads and why. The title is shown after the name of node `id`. */
export function headlineOf(simulation: Simulation): {
  readonly id?: string;
  readonly title: string;
  readonly text: string;
} {
  const { leader, nodes, chronicle } = simulation;
  const newest = nodes.toSorted(
    (a, b) => b.hardState.term - a.hardState.term || b.commitIndex - a.commitIndex,
  );
  const { slots } =
    newest.find(({ raft }) => raft?.configuration)?.raft?.configuration ?? simulation.initialMembers;
  const working = nodes.filter(
    ({ id, raft, isCutOff }) => raft !== null && !isCutOff && slots.some((slot) => slot.id === id),
  );
  const majority = majorityOf(slots.length);
  const reachesMajority = (node: SimNode) =>
    working.filter((other) => node.reaches(other)).length >= majority;
  if (!working.some(reachesMajority)) {
    return {
      title: "No majority.",
      text: `Elections and writes need ${majority} of ${slots.length} nodes that can reach each other. A minority must wait.`,
    };
  }
  if (leader !== undefined) {
    const { id, isCutOff, hardState } = leader;
    if (!reachesMajority(leader))
      return {
        id,
        title: isCutOff ? "is cut off." : "is in a minority.",
        text: "This node still acts as the leader, but cannot commit without a majority.",
      };
    return { id, title: "leads.", text: leaderText(hardState.term, [id, ...chronicle.votersOf(id)]) };
  }
  const candidate = newest.find((node) => node.raft?.role === "Candidate" && !node.isCutOff);
  if (candidate === undefined) return NO_LEADER;
  const text = candidateText(candidate.hardState.term, slots.length);
  return { id: candidate.id, title: "is requesting votes.", text };
}
