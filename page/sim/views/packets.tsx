import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import type { PictureGeometry, Point, WayOf } from "../../views/picture.tsx";
import { LetterBox, letterWidth } from "../../views/picture.tsx";
import { termClass } from "../../views/term-class.ts";
import { fieldsOf, packetName, wordOf } from "../names.ts";
import { partOf } from "../network.ts";
import type { Controls } from "./controls.ts";
import { seconds } from "./controls.ts";
import { FieldTable } from "./field-table.tsx";

/** The fraction of its path that a message travels before it is shown as lost. */
const LOST_AT = 0.5;
const TAMPERINGS = { delay: "Delay", drop: "Drop", repeat: "Repeat" } as const;

/** Draws the messages in flight. The user selects one here with a pointer, or in the inspector with the keyboard. */
export function Packets({
  player,
  change,
  wayOf,
  geometry: { placeOf },
}: Controls & { readonly wayOf: WayOf; readonly geometry: PictureGeometry }): VNode {
  const isStill = player.isPlaying && document.documentElement.classList.contains("still");
  return (
    <>
      {player.simulation.network.packets.map((packet) => {
        const { number, message, isLost } = packet;
        const word = wordOf(packet);
        const part = (isStill ? 0.5 : partOf(packet, player.drawnMs)) * (isLost ? LOST_AT : 1);
        return (
          <g
            key={number}
            class={`letter packet ${termClass(message.term)}`}
            data-lost={isLost}
            data-marked={player.marks.size > 0 ? player.marks.has("messages") : undefined}
            data-chosen={packet === player.chosenPacket}
            style={{ transform: wayOf(message.from, message.to)(part) }}
            onPointerDown={() => change(() => player.choosePacket(number))}
          >
            <circle class="target" r={14} />
            <Arrowhead from={placeOf(message.from)} to={placeOf(message.to)} word={word} />
            {word === null ? (
              <circle class={message.type === "AppendEntries" ? "heartbeat" : "answer"} r={5} />
            ) : (
              <LetterBox word={word} />
            )}
          </g>
        );
      })}
    </>
  );
}

/** Draws an arrowhead that shows a message's direction, at the edge of the message's box or dot. */
export function Arrowhead({
  from,
  to,
  word,
}: {
  readonly from: Point;
  readonly to: Point;
  readonly word: string | null;
}): VNode {
  const angle = Math.atan2(to.y - from.y, to.x - from.x);
  const edge =
    word === null
      ? 6
      : 2 + Math.min(letterWidth(word) / 2 / Math.abs(Math.cos(angle)), 10 / Math.abs(Math.sin(angle)));
  return (
    <path class="arrowhead" transform={`rotate(${(180 * angle) / Math.PI})`} d={`M${edge} -5l9 5l-9 5z`} />
  );
}

export function PacketLegend(): VNode {
  return (
    <>
      <span>
        <i class="beat hollow" /> its answer
      </span>
      <span>
        <i class="beat faded" /> pale: it gets lost
      </span>
    </>
  );
}

export function PacketInspector({ player, change }: Controls): VNode {
  const { chosenPacket: chosen, isPlaying, simulation } = player;
  const { packets } = simulation.network;
  const heading = useRef<HTMLHeadingElement>(null);
  const tamper = (type: keyof typeof TAMPERINGS) => {
    // A dropped message loses its button, so the focus moves to the heading.
    if (type === "drop") heading.current?.focus();
    change(() => player.choose({ type, packet: chosen!.number }));
  };
  return (
    <section class={chosen && !isPlaying ? "inspector open" : "inspector"} aria-labelledby="messages">
      <h2 id="messages" tabIndex={-1} ref={heading}>
        Messages on their way
      </h2>
      {isPlaying || packets.length === 0 ? (
        <p class="note">
          {isPlaying
            ? "Pause, or click one in the picture, to read and disturb it."
            : "None. Step on to the next."}
        </p>
      ) : (
        <p class="choices">
          {packets.map((packet) => (
            <button
              key={packet.number}
              type="button"
              class="small"
              aria-pressed={packet === chosen}
              onClick={() => change(() => player.choosePacket(packet === chosen ? null : packet.number))}
            >
              {packetName(packet)}
            </button>
          ))}
        </p>
      )}
      {chosen && !isPlaying && (
        <div class="editor">
          <b>{chosen.message.type}</b>{" "}
          <span class="note">
            {chosen.isLost ? "will not arrive" : `arrives at ${seconds(chosen.arrivesMs)}`}
          </span>
          <FieldTable fields={fieldsOf(chosen.message)} />
          <p class="choices">
            {(["delay", "drop", "repeat"] as const).map((type) => (
              <button key={type} type="button" class="small" onClick={() => tamper(type)}>
                {TAMPERINGS[type]}
              </button>
            ))}
          </p>
        </div>
      )}
    </section>
  );
}
