import type { Player } from "../player.ts";

export interface Controls {
  readonly player: Player;
  /** Runs `action`, which changes the player's state, and then redraws the page. */
  readonly change: (action: () => void) => void;
}

/** A ref that scrolls an element into view when it appears. */
export function reveal(element: HTMLElement | null): void {
  element?.scrollIntoView({ block: "nearest" });
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(3)} s`;
}

export function randomSeed(): number {
  return 1 + Math.floor(Math.random() * 99_999);
}
