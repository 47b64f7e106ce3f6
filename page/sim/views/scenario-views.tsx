import type { VNode } from "preact";
import { beginning } from "../link.ts";
import type { Player } from "../player.ts";
import { SCENARIOS } from "../scenarios.ts";
import type { Scene } from "../simulation.ts";
import type { Controls } from "./controls.ts";
import { randomSeed } from "./controls.ts";

const FREE_PLAY = [3, 5];

export function ScenarioChooser({ player, change }: Controls): VNode {
  const { scenario, simulation } = player;
  const load = (name: string) =>
    change(() =>
      player.load(beginning(SCENARIOS.find((one) => one.name === name) ?? null, randomSeed(), Number(name))),
    );
  return (
    <span class="chooser">
      <label for="scenario">Scenario</label>{" "}
      <select
        id="scenario"
        value={scenario?.name ?? String(simulation.nodes.length)}
        onChange={(event) => load(event.currentTarget.value)}
      >
        <optgroup label="Lessons">
          {SCENARIOS.map(({ name, title }) => (
            <option key={name} value={name}>
              {title}
            </option>
          ))}
        </optgroup>
        <optgroup label="Free play">
          {FREE_PLAY.map((nodes) => (
            <option key={nodes} value={nodes}>
              Free play, {nodes === 3 ? "three" : "five"} nodes
            </option>
          ))}
        </optgroup>
      </select>
    </span>
  );
}

export function ScenarioNotes({ player: { scenario, simulation, hasTakenOver } }: Controls): VNode {
  return (
    <div class="scenario-notes">
      <p class="look-for">
        {scenario?.lookFor ??
          "These nodes run Raft Lite's consensus core in your browser. Send a command, crash a node, split the network, or click a node to see its state."}
      </p>
      <p class="note">
        {scenario && `${scenario.section}.`}{" "}
        {simulation.chronicle.hidesPreVotes && 'One step of an election is left to the "Pre-vote" lesson.'}
      </p>
      {(simulation.isScriptCut || hasTakenOver) && (
        <p class="note">You have taken over. Press Reset to restart the lesson.</p>
      )}
    </div>
  );
}

export function SceneCard({ player, scene }: { readonly player: Player; readonly scene: Scene }): VNode {
  const { simulation, scenario, sceneLabel } = player;
  const isCurrent = scene.atMs === simulation.now || player.isOpening;
  return (
    <div class={isCurrent ? "headline scene panel" : "headline scene panel told"} aria-live="polite">
      <div class="note">
        Lesson {SCENARIOS.indexOf(scenario!) + 1} of {SCENARIOS.length}, {sceneLabel}
      </div>
      <h1>{scene.title}</h1>
      <p>{scene.text}</p>
    </div>
  );
}
