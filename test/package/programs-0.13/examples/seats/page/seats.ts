import { ClientError, connect, watch } from "raft-lite/client";
import type { show } from "../src/show.ts";
import { openSession } from "./session.ts";

const name = new URLSearchParams(location.search).get("show") ?? "friday";
const nodes = [`${location.origin}/g/${encodeURIComponent(name)}`];
const session = await openSession();
// `connect` asks the function before each request, so a watch continues with a renewed token.
const group = connect<typeof show>(session === null ? { nodes } : { nodes, token: session.token });

/** The newest results of the reads `seats` and `mine`. */
let seats: Awaited<ReturnType<typeof group.seats>> = {};
let mine: typeof seats = {};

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
  if (session === null) return say("#note", "Sign in to book a seat.");
  const booking = { seat, who: session.who };
  const isHeld = seat in mine;
  try {
    await (isHeld ? group.book(booking) : group.hold(booking));
    say("#note", isHeld ? `${seat} is yours.` : `${seat} is held for a minute. Click it again to book it.`);
  } catch (error) {
    const isRefused = error instanceof ClientError && error.outcome === "none";
    say("#note", isRefused ? error.message : `No answer came. ${seat} may be yours.`);
  }
}

function draw(): void {
  say("#connection", "Live");
  for (const [seat, button] of buttons) {
    const status = mine[seat] ?? seats[seat];
    button.className = status ?? "";
    button.disabled = status !== undefined && mine[seat] !== "held";
    button.textContent = seat in mine ? `${seat} yours` : seat;
  }
}

function say(selector: string, text: string): void {
  document.querySelector(selector)!.textContent = text;
}

const reports = {
  onRetry: () => say("#connection", "Reconnecting…"),
  onReconnect: () => say("#connection", "Live"),
};

async function followSeats(): Promise<void> {
  for await (seats of watch(group, "seats", reports)) draw();
}

async function followMine(who: string): Promise<void> {
  for await (mine of watch(group, "mine", { who }, reports)) draw();
}

say("h1", name);
say("#user", session?.who ?? "");
const form = document.querySelector<HTMLFormElement>(session === null ? "#sign-in" : "#sign-out")!;
form.action += location.search;
form.hidden = false;
try {
  await Promise.all([followSeats(), session && followMine(session.who)]);
} catch (error) {
  say("#connection", String(error));
}
