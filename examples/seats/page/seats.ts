import { ClientError, connect, watch } from "raft-lite/client";
import type { show } from "../src/show.ts";

const name = new URLSearchParams(location.search).get("show") ?? "friday";
const group = connect<typeof show>({ nodes: [`${location.origin}/g/${encodeURIComponent(name)}`] });
const visitor = document.querySelector("input")!;

/** The newest result of the read `seats`. */
let seats: Awaited<ReturnType<typeof group.seats>> = {};

const buttons = new Map<string, HTMLButtonElement>();
for (const row of "1234") {
  for (const letter of "ABCDEF") {
    const seat = row + letter;
    const button = Object.assign(document.createElement("button"), { textContent: seat });
    button.addEventListener("click", () => take(seat));
    buttons.set(seat, document.querySelector("#seats")!.appendChild(button));
  }
}

/** The first click holds a seat, and the second books it. */
async function take(seat: string): Promise<void> {
  const booking = { seat, who: visitor.value };
  const isHeld = seat in seats;
  try {
    await (isHeld ? group.book(booking) : group.hold(booking));
    say("#note", isHeld ? `${seat} is yours.` : `${seat} is held for a minute. Click it again to book it.`);
  } catch (error) {
    const isRefused = error instanceof ClientError && error.outcome === "none";
    say("#note", isRefused ? error.message : `No answer came. ${seat} may be yours.`);
  }
}

function draw(): void {
  for (const [seat, button] of buttons) {
    const { who, until } = seats[seat] ?? {};
    const isFree = who === undefined;
    button.className = isFree ? "" : until === null ? "booked" : "held";
    button.disabled = !isFree && (until === null || who !== visitor.value);
    button.textContent = isFree ? seat : `${seat} ${who}`;
  }
}

function say(selector: string, text: string): void {
  document.querySelector(selector)!.textContent = text;
}

say("h1", name);
visitor.addEventListener("input", draw);
const onRetry = () => say("#connection", "Reconnecting…");
const onReconnect = () => say("#connection", "Live");
try {
  for await (seats of watch(group, "seats", { onRetry, onReconnect })) {
    say("#connection", "Live");
    draw();
  }
} catch (error) {
  say("#connection", String(error));
}
