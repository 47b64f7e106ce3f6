import { render } from "preact";
import { Player } from "./player.ts";
import { randomSeed } from "./views/controls.ts";
import { SimPage } from "./views/sim-page.tsx";

/**
 * The interval between updates of the address bar. Updates are throttled, because browsers limit the rate of
 * `history.replaceState`.
 */
const ADDRESS_EVERY_MS = 500;
/** Limits the time of one frame, so that the simulation does not jump ahead after the tab was hidden. */
const MAX_FRAME_MS = 250;

const player = new Player(location.hash.slice(1), randomSeed());
let lastFrameMs: number | null = null;
let addressTimer: number | undefined;
let addressedMs = Number.NEGATIVE_INFINITY;

addEventListener("hashchange", ({ newURL }) => {
  // Use the event's URL, because a running simulation may have replaced the address again by now.
  player.open(new URL(newURL).hash.slice(1), randomSeed());
  draw();
});
draw();

function draw(): void {
  if (player.isPlaying && lastFrameMs === null) {
    lastFrameMs = performance.now();
    requestAnimationFrame(frame);
  }
  render(<SimPage player={player} onChange={draw} />, document.getElementById("page")!);
  keepAddress();
}

function frame(): void {
  const passedMs = Math.min(MAX_FRAME_MS, performance.now() - lastFrameMs!);
  lastFrameMs = null;
  if (player.isPlaying) player.play(passedMs);
  draw();
}

/** Writes the simulation's link to the address bar: at once while paused, and throttled while playing. */
function keepAddress(): void {
  if (player.isPlaying && performance.now() - addressedMs < ADDRESS_EVERY_MS) return;
  clearTimeout(addressTimer);
  addressedMs = performance.now();
  try {
    history.replaceState(null, "", `#${player.link}`);
  } catch {
    addressTimer = setTimeout(keepAddress, ADDRESS_EVERY_MS);
  }
}
