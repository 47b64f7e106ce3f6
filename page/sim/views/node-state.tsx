import type { VNode } from "preact";
import { entryName } from "../names.ts";
import type { SimNode } from "../sim-node.ts";
import type { Controls } from "./controls.ts";
import { reveal } from "./controls.ts";
import type { ExplainedField } from "./field-table.tsx";
import { FieldTable } from "./field-table.tsx";

/** The chosen node's state, under the names of the paper's Figure 2. */
export function NodeState({ player, change }: Controls): VNode | null {
  const node = player.simulation.nodes.find(({ id }) => id === player.chosenNode);
  if (node === undefined) return null;
  return (
    <section class="inspector node-state panel" aria-labelledby="node-state" key={node.id} ref={reveal}>
      <div class="choices">
        <h2 id="node-state">State of {node.id}, as in Figure 2</h2>
        <button type="button" class="small" onClick={() => change(() => player.chooseNode(null))}>
          Close
        </button>
      </div>
      <FieldTable fields={stateFields(node)} />
    </section>
  );
}

const MAX_ENTRIES = 6;

function stateFields({ raft, hardState, entries, commitIndex }: SimNode): ExplainedField[] {
  const newest = entries
    .slice(-MAX_ENTRIES)
    .map((entry) => `#${entry.index} ${entryName(entry)} (term ${entry.term})`);
  const log = [...(entries.length > MAX_ENTRIES ? ["…"] : []), ...newest].join(", ") || "empty";
  const onDisk: ExplainedField[] = [
    ["currentTerm", hardState.term, "the latest term seen; on disk"],
    ["votedFor", hardState.votedFor ?? "null", "its vote in that term; on disk"],
    ["log[]", log, "on disk"],
  ];
  if (raft === null) return onDisk;
  const { peers } = raft.view();
  const ofPeers = (name: "nextIndex" | "matchIndex") =>
    peers.map((peer) => `${peer.id}: ${peer[name]}`).join(", ");
  const ofLeader: ExplainedField[] = [
    ["nextIndex[]", ofPeers("nextIndex"), "the next entry to send to each follower"],
    ["matchIndex[]", ofPeers("matchIndex"), "the last entry that each follower is known to have"],
  ];
  return [
    ...onDisk,
    ["commitIndex", commitIndex, "the last entry known to be committed"],
    ["lastApplied", commitIndex, "the simulator applies entries on commit"],
    ...(raft.role === "Leader" ? ofLeader : []),
  ];
}
