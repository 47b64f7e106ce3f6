import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { FaultName } from "../../shown.ts";
import { CommandForm } from "../../views/command-form.tsx";
import { FaultButton } from "../../views/fault-button.tsx";
import { Headline } from "../../views/headline.tsx";
import { Logs } from "../../views/logs.tsx";
import { Picture } from "../../views/picture.tsx";
import { Primer } from "../../views/primer.tsx";
import { StoryList } from "../../views/story-list.tsx";
import { TopLine } from "../../views/top-line.tsx";
import { LONGEST_COMMAND } from "../link.ts";
import type { Player } from "../player.ts";
import { headlineOf, shownNodes } from "../shown-simulation.ts";
import type { Controls } from "./controls.ts";
import { seconds } from "./controls.ts";
import { PacketInspector, PacketLegend, Packets } from "./packets.tsx";
import { PlayBar } from "./play-bar.tsx";
import { ChapterCard, ScenarioChooser } from "./scenario-views.tsx";

/** Figure 7 has so many nodes, and logs that fit only in narrow cells. */
const DENSE_FROM = 7;

export function SimPage({
  player,
  onChange,
}: {
  readonly player: Player;
  readonly onChange: () => void;
}): VNode {
  const controls: Controls = {
    player,
    change(action) {
      action();
      onChange();
    },
  };
  const { protocol, pathname } = location;
  const cluster = protocol !== "file:" && /\/sim\/?$/.test(pathname) && pathname.replace(/sim\/?$/, "");
  return (
    <>
      <TopLine>
        {cluster && <a href={location.origin + cluster}>Cluster</a>}
        <span aria-current="page">Simulator</span>
      </TopLine>
      <main data-state={player.isPlaying ? undefined : player.simulation.digest}>
        <div class="column">
          <Stage {...controls} />
          <Primer />
        </div>
        <div class="column">
          <Notices {...controls} />
          <ScenarioChooser {...controls} />
          <PacketInspector {...controls} />
          <StoryList happenings={player.simulation.chronicle.happenings} timeText={seconds} />
        </div>
      </main>
      <PlayBar {...controls} />
    </>
  );
}

function Stage(controls: Controls): VNode {
  const { player, change } = controls;
  const { simulation, scenario, chapter } = player;
  const [wantsAll, setWantsAll] = useState(false);
  // The fields of a message have Raft's indexes.
  const mustShowAll = scenario !== null || player.chosenPacket !== undefined;
  const showsAll = wantsAll || mustShowAll;
  const nodes = shownNodes(simulation, player.drawnMs, showsAll);
  const { id, ...headline } = headlineOf(simulation);
  const faultsOf = (at: number) => {
    const { id: node, isLive, isCutOff } = nodes[at]!;
    const onFault = (type: FaultName) => change(() => player.choose({ type, node }));
    return (
      <p class="note faults">
        <FaultButton fault={isLive ? "stop" : "start"} id={node} onFault={onFault} />{" "}
        <FaultButton fault={isCutOff ? "reconnect" : "cut"} id={node} onFault={onFault} />
      </p>
    );
  };
  return (
    <>
      <div class="stage">
        {chapter ? (
          <ChapterCard {...controls} chapter={chapter} />
        ) : (
          <Headline {...headline} node={nodes.find((node) => node.id === id)} />
        )}
        <Picture nodes={nodes} legend={<PacketLegend />}>
          {(wayOf) => <Packets {...controls} wayOf={wayOf} />}
        </Picture>
        <CommandForm
          anyone="to the leader"
          receivers={nodes}
          reply={simulation.chronicle.reply ?? "Any text becomes an entry of the log."}
          maxLength={LONGEST_COMMAND}
          onSend={(text, node) =>
            change(() => player.choose({ type: "send", node, command: text.trim() || text }))
          }
        />
      </div>
      <Logs
        nodes={nodes}
        faultsOf={faultsOf}
        firstIndex={showsAll ? 1 : 0}
        isDense={simulation.nodes.length >= DENSE_FROM}
      >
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
      </Logs>
    </>
  );
}

function Notices({ player: { notice, simulation } }: Controls): VNode {
  const { lostWrite } = simulation.chronicle;
  return (
    <>
      {notice && (
        <p class="margin warning" role="alert">
          {notice}
        </p>
      )}
      {lostWrite && (
        <p class="margin warning" role="alert">
          <b>An acknowledged write is lost.</b> {lostWrite} was committed, and a later leader has replaced it.
        </p>
      )}
    </>
  );
}
