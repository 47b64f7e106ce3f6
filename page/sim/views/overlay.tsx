import type { VNode } from "preact";
import type { Box, PictureGeometry, Point } from "../../views/picture.tsx";
import { RADIUS } from "../../views/picture.tsx";
import { shortened } from "../../words.ts";
import type { SimClient } from "../clients.ts";
import { CLIENT_LATENCY_MS } from "../clients.ts";
import type { Player } from "../player.ts";
import { Arrowhead, FoldedLetter } from "./packets.tsx";

/** The parts of the cluster picture that only the simulator shows: votes and clients. */

interface OverlayProps {
  readonly player: Player;
  readonly geometry: PictureGeometry;
}

const CLIENT = { width: 104, height: 36 };
const CLIENT_STATES = {
  sending: "sends",
  waiting: "is waiting",
  ok: "got OK",
  refused: "is refused",
  "timed-out": "timed out",
} as const;

/** The space that the votes and the clients take. */
export function overlayBoxes(props: OverlayProps): Box[] {
  return [...ballotsOf(props), ...clientsOf(props)].map(({ box }) => box);
}

function newestTerm({ simulation }: Player): number {
  return Math.max(...simulation.nodes.map(({ hardState }) => hardState.term));
}

/** Each node's vote in the newest term. Votes are shown from the start of an election until the winner has committed an entry. */
function ballotsOf({ player, geometry }: OverlayProps): { id: string; word: string; box: Box }[] {
  const { simulation, marks } = player;
  const { nodes, leader } = simulation;
  const newest = newestTerm(player);
  const isNew = leader !== undefined && leader.entries[leader.commitIndex - 1]?.term !== newest;
  // Hide a new leader's votes if the scene highlights other elements, because there is no room for both.
  const isShown =
    marks.has("votes") || nodes.some(({ raft }) => raft?.role === "Candidate") || (isNew && marks.size === 0);
  return nodes.flatMap(({ id, raft, hardState: { term, votedFor } }) => {
    if (!isShown || raft === null || term !== newest || votedFor === null) return [];
    const { x, y } = geometry.placeOf(id);
    // Put the vote on the side that faces the centre. For the top node use the left side, because its caption is on the right.
    const side = x < geometry.middle.x - 1 ? 1 : -1;
    const count = `${simulation.chronicle.votersOf(id).length + 1} of ${nodes.length}`;
    const word = votedFor !== id ? `votes ${votedFor}` : id === leader?.id ? "elected" : `${count} votes`;
    const width = 6.4 * word.length + 10;
    return { id, word, box: { x: x + side * (RADIUS + 7 + width / 2), y, width, height: 18 } };
  });
}

export function Ballots(props: OverlayProps): VNode {
  const { player } = props;
  return (
    <g class="ballots" data-marked={player.marks.has("votes")}>
      {ballotsOf(props).map(({ id, word, box: { x, y, width, height } }) => (
        <g key={id} class="ballot" transform={`translate(${x} ${y})`}>
          <rect x={-width / 2} y={-height / 2} width={width} height={height} rx={9} />
          <text y={4}>{word}</text>
        </g>
      ))}
    </g>
  );
}

/** Puts the clients in the upper corners, each on the side of its node. */
function clientsOf({ player, geometry }: OverlayProps): { client: SimClient; box: Box }[] {
  const xOf = ({ node }: SimClient) => geometry.placeOf(node).x;
  const clients = player.simulation.clients.all.toSorted((a, b) => xOf(a) - xOf(b));
  return clients.map((client, at) => {
    const isRight = clients.length > 1 ? at === 1 : xOf(client) > geometry.middle.x + 1;
    const x = isRight ? geometry.width - CLIENT.width / 2 : CLIENT.width / 2;
    return { client, box: { x, y: CLIENT.height / 2 - 26, ...CLIENT } };
  });
}

export function Clients(props: OverlayProps): VNode {
  return (
    <>
      {clientsOf(props).map(({ client, box }) => (
        <Client key={client.node} {...props} client={client} place={box} />
      ))}
    </>
  );
}

function Client({
  player,
  geometry,
  client: { node, command, state, sinceMs },
  place,
}: OverlayProps & { readonly client: SimClient; readonly place: Point }): VNode {
  const target = geometry.placeOf(node);
  const part = Math.min(1, (player.drawnMs - sinceMs) / CLIENT_LATENCY_MS);
  const write = shortened(command.replace(/^SET\s+/i, ""), 6);
  const [from, to] = state === "ok" ? [target, place] : [place, target];
  const isOnItsWay = state === "sending" || (state === "ok" && part < 1);
  const status =
    state === "ok" && part < 1 ? (part === 0 ? CLIENT_STATES.waiting : "gets OK") : CLIENT_STATES[state];
  const between = (a: number, b: number) => a + (0.3 + 0.4 * part) * (b - a);
  const length = Math.hypot(target.x - place.x, target.y - place.y);
  const end = (a: number, b: number) => b + ((RADIUS + 4) / length) * (a - b);
  return (
    <g class="client" data-state={state} data-marked={player.marks.has("client")}>
      <line x1={place.x} y1={place.y} x2={end(place.x, target.x)} y2={end(place.y, target.y)} />
      <g transform={`translate(${place.x} ${place.y})`}>
        <rect class="box" x={-CLIENT.width / 2} y={-CLIENT.height / 2} {...CLIENT} rx={4} />
        <text class="role" y={-3}>
          Client {write}
        </text>
        <text y={12}>{status}</text>
      </g>
      {isOnItsWay && (
        <g class="letter" transform={`translate(${between(from.x, to.x)} ${between(from.y, to.y)})`}>
          <Arrowhead from={from} to={to} word={null} />
          <FoldedLetter />
        </g>
      )}
    </g>
  );
}
