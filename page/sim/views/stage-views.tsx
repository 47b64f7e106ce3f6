import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { ShownNode } from "../../shown.ts";
import { CommandForm } from "../../views/command-form.tsx";
import { FaultButton } from "../../views/fault-button.tsx";
import { Headline } from "../../views/headline.tsx";
import { Logs } from "../../views/logs.tsx";
import { Picture } from "../../views/picture.tsx";
import { MAX_COMMAND } from "../link.ts";
import type { Player } from "../player.ts";
import { headlineOf, shownNodes } from "../shown-simulation.ts";
import type { Scene, UserAction } from "../simulation.ts";
import type { Controls } from "./controls.ts";
import { Ballots, Clients, overlayBoxes } from "./overlay.tsx";
import { PacketLegend, Packets } from "./packets.tsx";
import { PartitionForm } from "./partition-form.tsx";
import { ScenarioNotes, SceneCard } from "./scenario-views.tsx";
import { ringOf, Walls } from "./walls.tsx";

/** From this many nodes on, logs are drawn with narrow cells, as Figure 7 needs. */
const DENSE_FROM = 7;

interface StageParts extends Controls {
  readonly nodes: readonly ShownNode[];
}

interface StageProps extends Controls {
  readonly story: VNode;
  /** The panels that inspect a node or a message, and any notices. */
  readonly notes: VNode;
}

/** The view during a lesson: its introduction and the diagram, beside the scene's text, the logs and the events. */
export function LessonStage({
  scene,
  story,
  notes,
  ...controls
}: StageProps & { readonly scene: Scene }): VNode {
  const nodes = nodesOf(controls.player, true);
  return (
    <div class="stage">
      <div class="column">
        <ScenarioNotes {...controls} />
        <SimPicture {...controls} nodes={nodes} showsAll />
      </div>
      <div class="column">
        <SceneCard player={controls.player} scene={scene} />
        <SimLogs {...controls} nodes={nodes} showsAll />
        {story}
        {notes}
      </div>
    </div>
  );
}

export function FreeStage({ story, notes, ...controls }: StageProps): VNode {
  const { player, change } = controls;
  const { simulation, scenario } = player;
  const [wantsAll, setWantsAll] = useState(false);
  // Show Raft's own indexes while a message or a node is inspected, because its fields use those indexes.
  const mustShowAll = scenario !== null || player.chosenPacket !== undefined || player.chosenNode !== null;
  const showsAll = wantsAll || mustShowAll;
  const nodes = nodesOf(player, showsAll);
  const { id, ...headline } = headlineOf(simulation);
  const choose = (action: UserAction) => change(() => player.choose(action));
  const faultsOf = (at: number) => {
    const { id: node, role, isLive, isCutOff } = nodes[at]!;
    const hasTimer = isLive && role !== "Leader";
    return (
      <p class="note faults">
        <FaultButton fault={isLive ? "stop" : "start"} id={node} onFault={(type) => choose({ type, node })} />{" "}
        <FaultButton
          fault={isCutOff ? "reconnect" : "cut"}
          id={node}
          onFault={(type) => choose({ type, node })}
        />{" "}
        <button
          type="button"
          class="small"
          aria-disabled={!hasTimer}
          onClick={() => hasTimer && choose({ type: "timeout", node })}
        >
          Time out {node} now
        </button>
      </p>
    );
  };
  return (
    <>
      <div class="stage">
        <SimPicture {...controls} nodes={nodes} showsAll={showsAll} />
        <div class="column">
          <Headline {...headline} node={nodes.find((node) => node.id === id)} />
          <CommandForm
            anyone="to the leader"
            receivers={nodes}
            reply={simulation.clients.reply ?? "Enter any text to append it to the log."}
            maxLength={MAX_COMMAND}
            onSend={(text, node) => choose({ type: "send", node, command: text.trim() })}
          >
            <PartitionForm {...controls} />
          </CommandForm>
          <div class="column beside-picture">
            {notes}
            {story}
          </div>
        </div>
      </div>
      <SimLogs {...controls} nodes={nodes} showsAll={showsAll} faultsOf={faultsOf}>
        {scenario === null && (
          <label>
            <input
              type="checkbox"
              checked={showsAll}
              disabled={mustShowAll}
              onChange={() => setWantsAll(!wantsAll)}
            />{" "}
            with Raft's own entries
          </label>
        )}
      </SimLogs>
      <ScenarioNotes {...controls} />
    </>
  );
}

function nodesOf({ simulation, drawnMs, scenario, scene }: Player, showsAll: boolean): ShownNode[] {
  return shownNodes(simulation, drawnMs, showsAll).map((node) => ({
    ...node,
    progress: scene && scenario?.hidesIndexes ? undefined : node.progress,
  }));
}

function SimPicture({ nodes, showsAll, ...controls }: StageParts & { readonly showsAll: boolean }): VNode {
  const { player, change } = controls;
  const ring = ringOf(player.simulation).map((id) => nodes.find((node) => node.id === id)!);
  return (
    <Picture
      nodes={showsAll ? ring : ring.map((node) => ({ ...node, progress: undefined }))}
      legend={<PacketLegend />}
      marks={player.marks}
      onChoose={(id) => change(() => player.chooseNode(id))}
      isSimulated
    >
      {(wayOf, geometry) => (
        <>
          <Walls simulation={player.simulation} geometry={geometry} />
          <Clients player={player} geometry={geometry} />
          <Packets
            {...controls}
            wayOf={wayOf}
            geometry={geometry}
            taken={[...geometry.boxes, ...overlayBoxes({ player, geometry })]}
          />
          <Ballots player={player} geometry={geometry} />
        </>
      )}
    </Picture>
  );
}

function SimLogs({
  player,
  change,
  nodes,
  showsAll,
  faultsOf,
  children,
}: StageParts & {
  readonly showsAll: boolean;
  readonly faultsOf?: (position: number) => VNode;
  readonly children?: VNode | false;
}): VNode {
  return (
    <Logs
      nodes={nodes}
      faultsOf={faultsOf}
      firstIndex={showsAll ? 1 : 0}
      isDense={nodes.length >= DENSE_FROM}
      marks={player.marks}
      onChoose={(id) => change(() => player.chooseNode(id))}
    >
      {nodes.some(({ progress }) => progress) && (
        <span>
          <i class="match" /> the leader's matchIndex <i class="next" /> nextIndex
        </span>
      )}
      {children}
    </Logs>
  );
}
