import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import type { Player } from "../player.ts";
import type { Controls } from "./controls.ts";

const KEYS = [
  ["Space", "Play or pause"],
  ["→", "Next scene (next step in free play)"],
  ["←", "Previous scene (previous step in free play)"],
  ["?", "Show this list"],
  ["Esc", "Close this list, a node's state or a message"],
];

const ACTIONS: Readonly<Record<string, (player: Player) => void>> = {
  " ": (player) => (player.scene && !player.isPlaying ? player.goOn() : player.togglePlay()),
  ArrowRight: (player) => (player.scene ? player.goOn() : player.step()),
  ArrowLeft: (player) => (player.scene ? player.backToScene() : player.back()),
  Escape: (player) => player.chooseNode(null),
};

/** Keyboard shortcuts for presenters, and the dialog that lists them. */
export function Shortcuts({ player, change }: Controls): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  // Add the key listeners only at the first render. The props that they capture cannot go stale: `player` is always the same
  // object, and every version of `change` redraws the page.
  useLayoutEffect(() => {
    // If a control was focused with Tab, the space bar operates that control. If it was focused by a click, the space bar
    // remains a shortcut.
    let wasClicked = false;
    addEventListener("pointerdown", () => {
      wasClicked = true;
    });
    addEventListener("keydown", (event) => {
      const { key, ctrlKey, metaKey, altKey } = event;
      const target = event.target as HTMLElement;
      if (key === "Tab") wasClicked = false;
      const isText = target.matches("input:not([type])");
      const isOwn =
        !wasClicked && target.matches(key === " " ? "button, select, summary, input" : "input, .wide");
      if (ctrlKey || metaKey || altKey || dialog.current!.open || isText || (isOwn && key !== "?")) return;
      const action = key === "?" ? () => dialog.current!.showModal() : ACTIONS[key];
      if (action === undefined) return;
      event.preventDefault();
      change(() => action(player));
    });
  }, []);
  return (
    <>
      <button type="button" class="link shortcuts" onClick={() => dialog.current!.showModal()}>
        Shortcuts
      </button>
      <dialog ref={dialog} aria-labelledby="shortcuts">
        <h2 id="shortcuts">Keyboard shortcuts</h2>
        <table>
          <tbody>
            {KEYS.map(([key, effect]) => (
              <tr key={key}>
                <th scope="row">
                  <kbd>{key}</kbd>
                </th>
                <td>{effect}</td>
              </tr>
            ))}
          </tbody>
        </table>
        <p class="choices">
          <button type="button" class="small" onClick={() => dialog.current!.close()}>
            Close
          </button>
        </p>
      </dialog>
    </>
  );
}
