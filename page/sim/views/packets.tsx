import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import type { Box, PictureGeometry, Point, WayOf } from "../../views/picture.tsx";
import { LetterBox, letterWidth } from "../../views/picture.tsx";
import { fieldsOf, packetName, wordOf } from "../names.ts";
import { partOf } from "../network.ts";
import type { Controls } from "./controls.ts";
import { reveal, seconds } from "./controls.ts";
import { FieldTable } from "./field-table.tsx";
import { LabelRoom } from "./label-room.ts";
import { partAtWall } from "./walls.tsx";

/** The fraction of its path that a message travels before it is shown as lost, unless a wall stops it. */
const LOST_AT = 0.5;
/** While the picture stands still, a label may move along its path by these fractions to find room. */
const SHIFTS = Array.from({ length: 15 }, (_, at) => 0.05 * at).flatMap((shift) => [shift, -shift]);
const TAMPERINGS = { delay: "Delay", drop: "Drop", repeat: "Repeat" } as const;

interface PacketsProps extends Controls {
  readonly wayOf: WayOf;
  readonly geometry: PictureGeometry;
  /** Everything that a label must not cover. */
  readonly taken: readonly Box[];
}

/**
 * Draws the messages in flight. A message shows its label only where the label covers nothing. The user selects a message
 * here with a pointer, or in the inspector with the keyboard.
 */
export function Packets({ player, change, wayOf, geometry, taken }: PacketsProps): VNode {
  const { simulation } = player;
  const { placeOf } = geometry;
  const isStill = player.isPlaying && document.documentElement.classList.contains("still");
  const shifts = player.isPlaying && !isStill ? [0] : SHIFTS;
  const room = new LabelRoom(taken);
  const drawn = simulation.network.packets.map((packet) => {
    const word = wordOf(packet);
    const { from, to } = packet.message;
    const way = wayOf(from, to);
    const isWalled = simulation.node(from).group !== simulation.node(to).group;
    const end = isWalled ? partAtWall(simulation, geometry, from, way) : packet.isLost ? LOST_AT : 1;
    const part = Math.min(end, (isStill ? 0.5 : partOf(packet, player.drawnMs)) * end);
    const parts = shifts.map((shift) => part + shift).filter((one) => one >= 0 && one <= end);
    const places = parts.map(way);
    const place = word === null ? undefined : room.take(word, places);
    return { packet, word, label: place ? word : null, place: place ?? room.forDot(places) ?? way(part) };
  });
  // Labels come last, so that no dot is drawn over one.
  drawn.sort((one, other) => Number(one.label !== null) - Number(other.label !== null));
  return (
    <>
      {drawn.map(({ packet, word, label, place }) => {
        const { number, message, isLost } = packet;
        return (
          <g
            key={number}
            class="letter packet"
            data-lost={isLost}
            data-marked={player.marks.has("messages")}
            data-chosen={packet === player.chosenPacket}
            transform={`translate(${place.x} ${place.y})`}
            onPointerDown={() => change(() => player.choosePacket(number))}
            // The tap must not also click a button of the panel that has just opened under the finger.
            onTouchEnd={(event) => event.preventDefault()}
          >
            <circle class="target" r={label === null ? 14 : 0} />
            <Arrowhead from={placeOf(message.from)} to={placeOf(message.to)} word={label} />
            {word === null ? (
              <circle class={message.type === "AppendEntries" ? "heartbeat" : "answer"} r={5} />
            ) : label === null ? (
              <FoldedLetter />
            ) : (
              <LetterBox word={label} />
            )}
          </g>
        );
      })}
    </>
  );
}

/** A message without its label. */
export function FoldedLetter(): VNode {
  return <rect x={-5} y={-5} width={10} height={10} rx={2} />;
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
        <i class="beat hollow" /> response
      </span>
      <span>
        <i class="beat faded" /> lost message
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
  const close = () => {
    heading.current?.focus();
    change(() => player.choosePacket(null));
  };
  return (
    <section
      class={chosen && !isPlaying ? "inspector panel open" : "inspector panel"}
      aria-labelledby="messages"
    >
      <div class="choices">
        <h2 id="messages" tabIndex={-1} ref={heading}>
          Messages on their way
        </h2>
        {chosen && !isPlaying && (
          <button type="button" class="small" onClick={close}>
            Close
          </button>
        )}
      </div>
      {isPlaying || packets.length === 0 ? (
        <p class="note">
          {isPlaying
            ? "To inspect, delay or drop a message, pause or click it in the diagram."
            : "None. Press Step."}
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
        <div class="editor" key={chosen.number} ref={reveal}>
          <p class="choices">
            <b>{chosen.message.type}</b>{" "}
            <span class="note">
              {chosen.isLost ? "will not arrive" : `arrives at ${seconds(chosen.arrivesMs)}`}
            </span>
            <span class="choices">
              {(["delay", "drop", "repeat"] as const).map((type) => (
                <button key={type} type="button" class="small" onClick={() => tamper(type)}>
                  {TAMPERINGS[type]}
                </button>
              ))}
            </span>
          </p>
          <FieldTable fields={fieldsOf(chosen.message)} />
        </div>
      )}
    </section>
  );
}
