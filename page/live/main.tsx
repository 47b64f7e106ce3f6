import { render } from "preact";
import { homeOf } from "./addresses.ts";
import { drafts } from "./keys/drafts.ts";
import { writes } from "./keys/writes.ts";
import { Page } from "./views/page.tsx";
import { Watcher } from "./watcher.ts";

/** Drawing waits this long, so that the nodes' nearly simultaneous responses cause one redraw. */
const GATHER_MS = 20;

let isDue = false;
const watcher = new Watcher(homeOf(location.href), () => {
  if (!isDue) setTimeout(draw, GATHER_MS);
  isDue = true;
});
addEventListener("hashchange", draw);
addEventListener("beforeunload", (event) => {
  if (drafts.size > 0 || [...writes].some(({ state }) => state === "pending")) event.preventDefault();
});
draw();

function draw(): void {
  isDue = false;
  render(<Page watcher={watcher} />, document.getElementById("page")!);
}
