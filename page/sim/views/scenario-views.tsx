import type { VNode } from "preact";
import { beginning } from "../link.ts";
import { SCENARIOS } from "../scenarios.ts";
import type { Chapter } from "../simulation.ts";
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
    <div class="chooser">
      <div class="row">
        <label for="scenario">Scenario</label>
        <select
          id="scenario"
          value={scenario?.name ?? String(simulation.nodes.length)}
          onChange={(event) => load(event.currentTarget.value)}
        >
          {FREE_PLAY.map((nodes) => (
            <option key={nodes} value={nodes}>
              Free play, {nodes === 3 ? "three" : "five"} nodes
            </option>
          ))}
          {SCENARIOS.map(({ name, title }) => (
            <option key={name} value={name}>
              {title}
            </option>
          ))}
        </select>
      </div>
      <p class="look-for">
        {scenario?.lookFor ??
          "These nodes run the consensus core of Raft Lite, here in your browser. Send a command, crash a node, or choose a scenario."}
      </p>
      {scenario && <p class="note">{scenario.section}.</p>}
      {simulation.isScriptCut && (
        <p class="note">You have taken over, so the scenario has ended. Reset begins it again.</p>
      )}
    </div>
  );
}

/** In the place of the headline while a scenario is told. */
export function ChapterCard({ player, change, chapter }: Controls & { readonly chapter: Chapter }): VNode {
  const { simulation, scenario, isPlaying } = player;
  const next = SCENARIOS[SCENARIOS.indexOf(scenario!) + 1];
  const isLast = !isPlaying && player.isAtLastChapter;
  const goOn = () => {
    if (isLast && next) player.load(beginning(next, 0));
    else player.isPlaying = true;
  };
  return (
    <div class="headline chapter">
      <div aria-live="polite" class={chapter.atMs === simulation.now ? undefined : "told"}>
        <h1>{chapter.title}</h1>
        <p>{chapter.text}</p>
      </div>
      <p class="choices">
        <button type="button" class="main" aria-disabled={isPlaying} onClick={() => change(goOn)}>
          {isLast && next ? `Next: ${next.title}` : "Continue"}
        </button>
        <button
          type="button"
          class="small"
          aria-disabled={simulation.now === player.firstMs}
          onClick={() => change(() => player.backToChapter())}
        >
          Previous scene
        </button>
      </p>
    </div>
  );
}
