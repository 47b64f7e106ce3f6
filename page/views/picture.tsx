import type { VNode } from "preact";
import type { ShownNode } from "../shown.ts";
import { shortened } from "../words.ts";
import { kindOf } from "./badge.tsx";

export interface Point {
  readonly x: number;
  readonly y: number;
}

/** A rectangle around the point. */
export interface Box extends Point {
  readonly width: number;
  readonly height: number;
}

interface NodePosition extends Point {
  readonly node: ShownNode;
}

export interface PictureGeometry {
  readonly width: number;
  readonly middle: Point;
  /** The space that the nodes and their captions take. */
  readonly boxes: readonly Box[];
  placeOf(id: string): Point;
}

/** Returns a message's position when the message has travelled the fraction `part` (0 to 1) of its path. */
export type WayOf = (from: string, to: string) => (part: number) => Point;

const WIDTH = 440;
export const RADIUS = 24;
/** Extra space in the simulator's picture, which has clients above the ring of nodes, and a third line in each label. */
const SIMULATED = { above: 28, below: 14, taller: 30 };
/** A longer id does not fit in a disc, and gets the third line of the label. */
const DISC_CHARACTERS = 4;
const WALL_RADIUS = RADIUS + 12;
/** Each message is offset to the right of its path by this distance, so that messages in opposite directions do not overlap. */
const LANE = 8;
export const LETTER_HEIGHT = 20;

interface PictureProps {
  readonly nodes: readonly ShownNode[];
  /** Further parts of the legend. */
  readonly legend?: VNode;
  readonly isSimulated?: boolean;
  /** A few words in the middle, on why the cluster does not work. */
  readonly outage?: string | undefined;
  /** The ids of the nodes to highlight. The special values "timers" and "indexes" highlight those parts of every node. */
  readonly marks?: ReadonlySet<string>;
  readonly onChoose?: (id: string) => void;
  /** Draws the messages. */
  readonly children: (wayOf: WayOf, geometry: PictureGeometry) => VNode;
}

/** Draws the nodes on a ring, with the messages between them. The logs below the picture give the same information as text. */
export function Picture({
  nodes,
  legend,
  isSimulated = false,
  outage,
  marks,
  onChoose,
  children,
}: PictureProps): VNode {
  const live = { above: 0, below: nodes.some(({ id }) => id.length > DISC_CHARACTERS) ? 14 : 0, taller: 0 };
  const { above, below, taller } = isSimulated ? SIMULATED : live;
  const height =
    taller + (nodes.length < 3 ? 120 : nodes.length <= 5 ? 236 : 50 + 38 * nodes.length + taller);
  const places = placesOf(nodes, height);
  const placeOf = (id: string) => places.find(({ node }) => node.id === id) ?? places[0]!;
  const middle = { x: WIDTH / 2, y: places.reduce((sum, { y }) => sum + y, 0) / places.length };
  const isTop = (place: NodePosition) => nodes.length > 2 && place === places[0];
  const boxes = places.flatMap((place) => boxesOf(place, isTop(place)));
  const leaders = places.filter(({ node }) => node.role === "Leader");
  const label = nodes
    .map(({ id, role, isCutOff }) => `${id}: ${role}${isCutOff ? " (cut off)" : ""}`)
    .join(", ");
  return (
    <figure class="picture panel" style={{ "--nodes": nodes.length }}>
      <svg
        viewBox={`0 ${-above} ${WIDTH} ${above + height + below}`}
        role="img"
        aria-label={label}
        data-timers={marks?.has("timers")}
        data-indexes={marks?.has("indexes")}
      >
        {leaders.flatMap((from) =>
          places
            .filter((to) => to !== from)
            .map((to) => <Line key={`${from.node.id} ${to.node.id}`} from={from} to={to} />),
        )}
        {places.map((place) => (
          <Disc
            key={place.node.id}
            place={place}
            height={height}
            isTop={isTop(place)}
            isMarked={marks?.has(place.node.id) === true}
            hasCandidateTimer={isSimulated}
            onChoose={onChoose}
          />
        ))}
        {outage && (
          <text class="outage" x={middle.x} y={nodes.length < 3 ? height - 4 : middle.y}>
            {outage}
          </text>
        )}
        {children((from, to) => wayBetween(placeOf(from), placeOf(to)), {
          width: WIDTH,
          middle,
          boxes,
          placeOf,
        })}
      </svg>
      <figcaption class="legend">
        <span>
          <i class="beat" /> heartbeat
        </span>
        {legend}
        <span>
          <i class="timer" /> time until an election
        </span>
      </figcaption>
    </figure>
  );
}

function placesOf(nodes: readonly ShownNode[], height: number): NodePosition[] {
  const top = RADIUS + 6;
  if (nodes.length < 3)
    return nodes.map((node, at) => ({ node, x: (WIDTH * (at + 0.5)) / nodes.length, y: top + 10 }));
  const angleOf = (at: number) => (2 * Math.PI * at) / nodes.length;
  const depth = 1 - Math.cos(angleOf(nodes.length >> 1));
  return nodes.map((node, at) => ({
    node,
    x: WIDTH / 2 + WIDTH * 0.4 * Math.sin(angleOf(at)),
    y: top + ((height - 2 * top - 32) * (1 - Math.cos(angleOf(at)))) / depth,
  }));
}

function termText({ isLive, isCutOff, state }: ShownNode): string {
  return isLive ? `${isCutOff ? "cut off, " : ""}term ${state?.term ?? 0}` : "";
}

function progressText({ progress }: ShownNode): string {
  return progress ? `match ${progress.matchIndex}, next ${progress.nextIndex}` : "";
}

/** The node's disc and its caption, which picture.css puts beside the top node and below all others. */
function boxesOf({ node, x, y }: NodePosition, isTop: boolean): Box[] {
  const width = Math.max(
    8.5 * node.role.length,
    7.2 * termText(node).length,
    6.3 * progressText(node).length,
  );
  const height = node.progress ? 44 : 32;
  const [middle, top] = isTop ? [x + 42 + width / 2, y - 21] : [x, y + 28];
  return [
    { x, y, width: 2 * RADIUS + 4, height: 2 * RADIUS + 4 },
    { x: middle, y: top + height / 2, width, height },
  ];
}

function wayBetween(from: NodePosition, to: NodePosition): (part: number) => Point {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const [dx, dy] = [(to.x - from.x) / length, (to.y - from.y) / length];
  const margin = RADIUS + 14;
  return (part) => {
    const far = margin + part * (length - 2 * margin);
    return { x: from.x + dx * far - dy * LANE, y: from.y + dy * far + dx * LANE };
  };
}

/** The line from a leader to a follower. It is drawn broken if no message can pass. */
function Line({ from, to }: { readonly from: NodePosition; readonly to: NodePosition }): VNode | null {
  const isOpen =
    to.node.isLive && !from.node.isCutOff && !to.node.isCutOff && from.node.group === to.node.group;
  if (to.node.isUnseen || (isOpen && to.node.state?.leader !== from.node.id)) return null;
  const part = isOpen ? 1 : 0.6;
  return (
    <line
      class={isOpen ? undefined : "broken"}
      x1={from.x}
      y1={from.y}
      x2={from.x + part * (to.x - from.x)}
      y2={from.y + part * (to.y - from.y)}
    />
  );
}

export function letterWidth(word: string): number {
  return 7.4 * word.length + 12;
}

export function LetterBox({ word }: { readonly word: string }): VNode {
  const width = letterWidth(word);
  return (
    <>
      <rect x={-width / 2} y={-LETTER_HEIGHT / 2} width={width} height={LETTER_HEIGHT} rx={4} />
      <text y={4}>{word}</text>
    </>
  );
}

function Disc({
  place: { node, x, y },
  height,
  isTop,
  isMarked,
  hasCandidateTimer,
  onChoose,
}: {
  readonly place: NodePosition;
  readonly height: number;
  readonly isTop: boolean;
  readonly isMarked: boolean;
  readonly hasCandidateTimer: boolean;
  readonly onChoose: ((id: string) => void) | undefined;
}): VNode {
  const { id, role, isLive, isCutOff, isAsleep, silence, progress } = node;
  const isLong = id.length > DISC_CHARACTERS;
  const degreesToOthers = (180 / Math.PI) * Math.atan2(0.45 * height - y, WIDTH / 2 - x);
  const [wallX, wallY] = [WALL_RADIUS * Math.cos(1), WALL_RADIUS * Math.sin(1)];
  return (
    <g
      class={`disc ${kindOf(node)}`}
      transform={`translate(${x} ${y})`}
      onPointerUp={onChoose && (() => onChoose(id))}
    >
      {isMarked && <circle class="mark" r={RADIUS + 9} />}
      {isCutOff && (
        <path
          class="wall"
          transform={`rotate(${degreesToOthers})`}
          d={`M${wallX} ${-wallY}A${WALL_RADIUS} ${WALL_RADIUS} 0 0 1 ${wallX} ${wallY}`}
        />
      )}
      <circle class="body" r={RADIUS} />
      {isLive && role !== "Leader" && (role !== "Candidate" || hasCandidateTimer) && (
        <circle
          class="ring"
          r={role === "Candidate" ? RADIUS + 6 : RADIUS}
          pathLength={1}
          style={{ strokeDashoffset: String(silence) }}
        />
      )}
      <text class="id" y={6}>
        {isLong ? `…${id.slice(-2)}` : id}
      </text>
      {isAsleep && (
        <text class="asleep" x={-RADIUS - 8} y={-RADIUS + 6}>
          zZ
        </text>
      )}
      <g class={isTop ? "beside" : "below"}>
        <text class="role">{role}</text>
        <text y={15}>{termText(node)}</text>
        {isLong && <text y={30}>{shortened(id, 12)}</text>}
        {progress && (
          <text class="progress" y={28}>
            {progressText(node)}
          </text>
        )}
      </g>
    </g>
  );
}
