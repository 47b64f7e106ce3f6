import { makeConfiguration } from "./configuration.ts";
import type { Core } from "./core.ts";
import { addEntry, configurationOf, createEntry, electionTimeoutMinMs } from "./core.ts";
import { recordActivity } from "./quiescence.ts";
import { isMember, voteResult, withoutOpenSlots } from "./quorum.ts";
import { configurationSize, followConfiguration, heardAt } from "./replication.ts";
import type { Configuration, Member, NodeId } from "./types.ts";

/**
 * The cluster's first members. The first leader's first entry names the nodes that it has identified, and leaves a slot open for
 * every other listed node. A later entry fills such a slot. Two rules keep this safe (thesis 4.1, and its erratum on
 * changes across terms):
 *
 * - Filling a slot adds one voter, so any two majorities overlap. A node that still counts the open slots, as the first release
 *   does, needs more of the same members, never fewer.
 * - A change starts only after the one before it is committed in the leader's own term, so two leaders never fill one slot
 *   differently.
 *
 * How nodes come and go later is in member-changes.ts.
 */

/** The nodes found at the listed addresses. They count only while the log has no configuration. */
export function onDiscovered(core: Core, configuration: Configuration | null): void {
  core.state.provisional = configuration;
}

/** Returns whether the claim is in the log. A refused one may be tried again. */
export function claimSlot(core: Core, member: Member): boolean {
  const configuration = changeableConfiguration(core);
  if (configuration === null || isMember(configuration, member.id)) return false;
  const open = configuration.slots.filter(({ id }) => id === null);
  // Two lists may give one node different addresses, so any open slot will do if none has the member's.
  const slot = open.find(({ address }) => address === member.address) ?? open[0];
  if (slot === undefined) return false;
  const slots = configuration.slots.map((other) => (other === slot ? member : other));
  changeConfiguration(core, makeConfiguration({ ...configuration, slots }));
  return true;
}

/** The configuration in force. null: this node may not change it now. */
export function changeableConfiguration({ state }: Core): Configuration | null {
  if (state.role.type !== "leader" || state.stalled || state.role.transfer) return null;
  if (state.commitIndex < state.role.firstIndex) return null;
  if ((state.configurations.at(-1)?.index ?? 0) > state.commitIndex) return null;
  return configurationOf(state);
}

export function changeConfiguration(core: Core, configuration: Configuration): void {
  addEntry(core, createEntry(core, "configuration", configurationSize(configuration), { configuration }));
  if (core.state.role.type === "leader") followConfiguration(core, core.state.role);
  recordActivity(core);
}

/** The cluster does not wait for a member that has not answered for so long. */
const upgradePatienceMs = 600_000;

/**
 * Raises the cluster's level, or the version of its state machine, once a majority, and every member that answered lately,
 * knows it. From then on all members refuse a release that does not know the level, and a program that does not know the
 * version stops serving.
 */
export function raise(
  core: Core,
  what: "level" | "stateMachineVersion",
  value: number,
  knownBy: readonly NodeId[],
): void {
  const { state, settings } = core;
  const configuration = changeableConfiguration(core);
  if (configuration === null || state.role.type !== "leader" || state.quiet) return;
  if ((configuration[what] ?? 1) >= value) return;
  const leader = state.role;
  const granted = [settings.id, ...knownBy];
  if (voteResult(withoutOpenSlots(configuration), { granted, refused: [] }) !== "won") return;
  const awaited = [...configuration.slots, ...(configuration.learners ?? [])].filter(({ id }) => {
    if (id === null ? leader.needsLevel : granted.includes(id)) return false;
    return heardAt(leader, id) + upgradePatienceMs > state.now;
  });
  if (awaited.length === 0) {
    changeConfiguration(core, makeConfiguration({ ...configuration, [what]: value }));
    return;
  }
  // The wait starts again at each wake, and a quiet leader may lose its memory. So the cluster stays awake while it waits only
  // for members that do not answer.
  const followers = leader.progress.filter(({ id }) => awaited.some((slot) => slot.id === id));
  const since = state.now - electionTimeoutMinMs(core);
  if (followers.length > 0 && followers.every(({ contactAt }) => contactAt <= since)) recordActivity(core);
}
