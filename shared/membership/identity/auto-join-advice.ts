import { AFTER_DAMAGE } from "../../storage/entry-row.ts";

/**
 * Under auto-join a node keeps its settings, so `--join` and `--replace` are no remedy. The advice is replaced where a node
 * shows a message, and not where the message is made: a refusal may come from an earlier release, and peers search the
 * refusals that they get (protocol/released-texts.ts).
 */

/** The condition of every `members remove`. */
export const REMOVAL_NEEDS_QUORUM =
  "The removal needs a quorum: without one, restore a backup or a survivor's data";

/** The remedy for listed nodes that are in different clusters. */
export const KEEP_ONE_CLUSTER =
  "If the lists are right, as after a restore on several volumes, choose one cluster. " +
  "Back up the others, and start all their nodes with empty directories";

/** Why a restored node does not serve yet. Each restore is a separate cluster, so all of them could accept the same write. */
export function unjoinedRestoreText(id: string): string {
  return (
    `node ${id} was restored from a backup, and serves no client until another node has joined it. ` +
    "Restore on one node only and start the others with empty directories, or drop --auto-join"
  );
}

const JOIN_AGAIN =
  "To join again, start it with an empty data directory: in a container, delete its volume or claim. Joining needs a quorum";

function replacing(id: string): string {
  const steps = `run "raft-lite members remove ${id}" on a healthy node, then start ${id} with an empty directory`;
  return `${steps}. ${REMOVAL_NEEDS_QUORUM}`;
}

/** Each piece of advice that does not work under auto-join, and what takes its place. */
const REPLACEMENTS: readonly (readonly [RegExp, string])[] = [
  [/or under a new id with --join and --replace\. .*? --replace ([^\s;]+)/g, `or ${replacing("$1")}`],
  [/replace it: an empty directory, --join and --replace ([^\s;]+)/g, `replace it: ${replacing("$1")}`],
  [/A new node comes with an empty data directory and --join, .*/g, JOIN_AGAIN],
  [/refuses this node: node \S+ was removed from the cluster/g, `$&. ${JOIN_AGAIN}`],
  [/If that member's data is lost, run: /g, `${REMOVAL_NEEDS_QUORUM}. $&`],
  [/Start it with --join to add it/g, "With --auto-join, it joins once the cluster has a quorum"],
  [/check both peer lists/g, `$&. ${KEEP_ONE_CLUSTER}`],
  [/, or none for a cluster of one/g, ""],
];

/** Returns a message about a node or its peers, with advice that works under the node's settings. */
export function withFittingAdvice(message: string, id: string, autoJoins: boolean): string {
  if (!autoJoins) return message;
  const afterDamage = `Nothing was changed. Never start this node with older data. To replace it, keep a copy of its directory, ${replacing(id)}.`;
  return REPLACEMENTS.reduce(
    (text, [advice, replacement]) => text.replace(advice, replacement),
    message.replace(AFTER_DAMAGE, afterDamage),
  );
}
