import type { VNode } from "preact";
import type { DrawnMessage } from "../messages.ts";
import type { LiveNode, SeenNode } from "../seen-node.ts";
import { isCutOff, isLive, roleOf } from "../seen-node.ts";
import type { Watcher } from "../watcher.ts";
import { shortened } from "../words.ts";
import { termClass } from "./term-class.ts";

interface NodePosition {
  readonly node: SeenNode;
  readonly x: number;
  readonly y: number;
}

const RADIUS = 32;
/** Heartbeats come too often to draw each. The ring stays full until this part of the election timeout has passed. */
const USUAL_SILENCE = 0.25;

/** The nodes on a ring, with the messages between them. The logs below say the same as text. */
export function Picture({ nodes, messages }: Pick<Watcher, "nodes" | "messages">): VNode {
  const width = innerWidth < 600 ? 360 : 720;
  const height = nodes.length > 3 ? 240 + 24 * nodes.length : nodes.length === 3 ? 280 : 150;
  const places = placesOf(nodes, width, height);
  const placeOf = (id: string) => places.find(({ node }) => node.id === id);
  const leaders = places.filter(({ node }) => roleOf(node) === "Leader");
  return (
    <figure class="picture">
      <svg
        viewBox={`0 0 ${width} ${height}`}
        height={height}
        role="img"
        aria-label={nodes
          .map((node) => `${node.id}: ${roleOf(node)}${isCutOff(node) ? " (cut off)" : ""}`)
          .join(", ")}
      >
        {leaders.flatMap((from) =>
          places
            .filter((to) => to !== from)
            .map((to) => <Heartbeat key={`${from.node.id} ${to.node.id}`} from={from} to={to} />),
        )}
        {places.map((place) => (
          <Disc key={place.node.id} place={place} isTop={nodes.length > 2 && place === places[0]} />
        ))}
        {messages.map((message) => {
          const [from, to] = [placeOf(message.from), placeOf(message.to)];
          return (
            from && to && <Letter key={Object.values(message).join()} message={message} from={from} to={to} />
          );
        })}
      </svg>
      <figcaption class="note">
        A dot is a heartbeat: the leader says that it is alive. Without heartbeats a follower's ring, its
        election timeout, runs out. It then starts an election, if it reaches a majority. Messages are slowed
        down.
      </figcaption>
    </figure>
  );
}

function placesOf(nodes: readonly SeenNode[], width: number, height: number): NodePosition[] {
  const top = RADIUS + 16;
  if (nodes.length < 3)
    return nodes.map((node, at) => ({ node, x: (width * (at + 0.5)) / nodes.length, y: top }));
  const angleOf = (at: number) => (2 * Math.PI * at) / nodes.length;
  const depth = 1 - Math.cos(angleOf(nodes.length >> 1));
  return nodes.map((node, at) => ({
    node,
    x: width / 2 + width * 0.34 * Math.sin(angleOf(at)),
    y: top + ((height - 2 * top - 36) * (1 - Math.cos(angleOf(at)))) / depth,
  }));
}

interface DrawnLink {
  readonly from: NodePosition;
  readonly to: NodePosition;
}

/** Where a message sets out and where it ends, for picture.css. One that cannot arrive ends on its way. */
function wayStyle({ from, to }: DrawnLink): Record<string, string> {
  const margin = (RADIUS + 14) / Math.hypot(to.x - from.x, to.y - from.y);
  const end = isCutOff(from.node) ? 1.2 * margin : isOpen({ from, to }) ? 1 - margin : 0.55;
  const at = (part: number) =>
    `translate(${from.x + (to.x - from.x) * part}px, ${from.y + (to.y - from.y) * part}px)`;
  return { "--from": at(margin), "--middle": at((2 * margin + end) / 3), "--to": at(end) };
}

function isOpen({ from, to }: DrawnLink): boolean {
  return isLive(to.node) && !isCutOff(from.node) && !isCutOff(to.node);
}

function Heartbeat(way: DrawnLink): VNode {
  const { from, to } = way;
  const { id, report } = from.node as LiveNode;
  return (
    <g class={termClass(report.term)}>
      {isOpen(way) && to.node.report?.leader === id && <line x1={from.x} y1={from.y} x2={to.x} y2={to.y} />}
      {!isOpen(way) && (
        <line
          class="broken"
          x1={from.x}
          y1={from.y}
          x2={(from.x * 2 + to.x * 3) / 5}
          y2={(from.y * 2 + to.y * 3) / 5}
        />
      )}
      {!report.raft.quiet && !from.node.isLate && <circle class="heartbeat" r={5} style={wayStyle(way)} />}
    </g>
  );
}

function Letter({
  message: { word, term, isReply },
  ...way
}: DrawnLink & { readonly message: DrawnMessage }): VNode {
  const width = 8 * word.length + 14;
  return (
    <g class={`letter ${termClass(term)}`} data-reply={isReply} style={wayStyle(way)}>
      <rect x={-width / 2} y={-12} width={width} height={24} rx={4} />
      <text y={4}>{word}</text>
    </g>
  );
}

function Disc({
  place: { node, x, y },
  isTop,
}: {
  readonly place: NodePosition;
  readonly isTop: boolean;
}): VNode {
  const role = roleOf(node);
  const term = isLive(node) ? node.report.term : 0;
  const name = node.id.length > 4 ? `${shortened(node.id, 12)}: ` : "";
  return (
    <g class={`disc ${isLive(node) ? role : "Down"} ${termClass(term)}`} transform={`translate(${x} ${y})`}>
      {isCutOff(node) && (
        <rect
          class="wall"
          x={-RADIUS - 10}
          y={-RADIUS - 10}
          width={2 * RADIUS + 20}
          height={2 * RADIUS + 20}
          rx={6}
        />
      )}
      <circle class="body" r={RADIUS} />
      {isLive(node) && node.report.state === "Follower" && (
        <circle
          class="ring"
          r={RADIUS}
          pathLength={1}
          style={{ strokeDashoffset: String(silenceOf(node)) }}
        />
      )}
      <text class="id" y={7}>
        {name === "" ? node.id : `…${node.id.slice(-2)}`}
      </text>
      <g class={isTop ? "beside" : "below"}>
        <text class="role">{name + role}</text>
        <text y={17}>{isLive(node) && `${isCutOff(node) ? "cut off, " : ""}term ${term}`}</text>
      </g>
    </g>
  );
}

/** The part of its election timeout that has passed, from 0 to 1. */
function silenceOf({ report: { observed, raft } }: LiveNode): number {
  if (observed === undefined || raft.quiet) return 0;
  const part = observed.heardMs === null ? 1 : observed.heardMs / observed.electionTimeoutMs;
  return part < USUAL_SILENCE ? 0 : Math.min(1, part);
}
