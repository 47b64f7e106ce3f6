import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { beginning } from "../link.ts";
import type { Controls } from "./controls.ts";
import { randomSeed, seconds } from "./controls.ts";

const SLOWDOWNS = [100, 30, 10, 3, 1];

/** Tells the style sheet the bar's height, which depends on how its controls wrap. Panels open above the bar. */
function trackHeight(bar: HTMLElement | null): void {
  const publish = () => document.body.style.setProperty("--bar", `${bar!.offsetHeight}px`);
  if (bar) new ResizeObserver(publish).observe(bar);
}

/** The only controls of time. In a lesson, Play runs to the next scene, and Back returns to the previous one. */
export function PlayBar({ player, change }: Controls): VNode {
  const { isPlaying, simulation, scenario, scene, isAtLastScene, nextLesson } = player;
  const [copy, setCopy] = useState<{ readonly atMs: number; readonly text: string } | null>(null);
  const button = (name: string, action: () => void, kind = "small", isDisabled = false) => (
    <button type="button" class={kind} aria-disabled={isDisabled} onClick={() => change(action)}>
      {name}
    </button>
  );
  const copyLink = async () => {
    player.pause();
    const link = `${location.href.split("#")[0]}#${player.link}`;
    // `navigator.clipboard` is undefined if the page was loaded over plain HTTP.
    const isCopied = await navigator.clipboard?.writeText(link).then(
      () => true,
      () => false,
    );
    setCopy({ atMs: simulation.now, text: isCopied ? "Copied." : "Copy the link from the address bar." });
  };
  return (
    <fieldset class="play-bar" aria-label="Time" ref={trackHeight}>
      {isAtLastScene && !isPlaying
        ? button(nextLesson ? "Next lesson" : "Free play", () => player.goOn(), "main")
        : button(isPlaying ? "Pause" : "Play", () => player.togglePlay(), "main")}
      {button("Back", () => (scene ? player.backToScene() : player.back()))}
      {button("Step", () => player.step(), "small", isAtLastScene)}
      <label>
        Speed{" "}
        <select
          value={player.speed}
          onChange={(event) =>
            change(() => Object.assign(player, { speed: Number(event.currentTarget.value) }))
          }
        >
          {SLOWDOWNS.map((times) => (
            <option key={times} value={1 / times}>
              {times === 1 ? "real" : `1/${times}`}
            </option>
          ))}
        </select>
      </label>
      <input
        type="range"
        aria-label="Go to"
        aria-valuetext={seconds(simulation.now)}
        min={player.firstMs}
        max={player.endMs}
        value={simulation.now}
        onInput={(event) => change(() => player.goTo(Number(event.currentTarget.value)))}
      />
      <time>{seconds(simulation.now)}</time>
      {scene
        ? button("Take over", () => player.choose({ type: "take-over" }))
        : button("Reset", () => player.load(beginning(scenario, randomSeed(), simulation.nodes.length)))}
      {button("Copy link", () => void copyLink())}
      <span class="note" role="status">
        {copy?.atMs === simulation.now && copy.text}
      </span>
    </fieldset>
  );
}
