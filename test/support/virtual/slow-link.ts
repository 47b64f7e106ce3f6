import { EventEmitter } from "node:events";
import type { ClientRequest, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { CHANNEL_PROTOCOL } from "../../../ec2-node/channel.ts";
import type { StartRequest } from "../../../ec2-node/client/http-transport.ts";
import { NameAddresses } from "../../../ec2-node/client/name-addresses.ts";
import type { Channels } from "../../../ec2-node/http/channels.ts";
import type { VirtualClock } from "./timers.ts";

const PACKET_BYTES = 4 << 10;

export interface LinkConnection {
  readonly url: string;
  /** Is given each packet, with 0 on the way to the node and 1 on the way back. Returns false to lose it. */
  filter: (packet: Buffer, way: 0 | 1) => boolean;
}

/**
 * A program's link to its nodes, in virtual time. All connections share one queue in each direction. That queue has no limit,
 * so a sender's writes never block.
 */
export class SlowLink {
  readonly connections: LinkConnection[] = [];
  /** The URLs whose new connections get no response. */
  readonly hung = new Set<string>();
  readonly #clock: VirtualClock;
  readonly #bytesPerMs: number;
  readonly #roundTripMs: number;
  readonly #freeAt = [0, 0];

  constructor(clock: VirtualClock, megabits: number, roundTripMs: number) {
    this.#clock = clock;
    this.#bytesPerMs = 125 * megabits;
    this.#roundTripMs = roundTripMs;
  }

  /** Stands in for a connection pool whose requests are all upgrades. */
  pool(channelsAt: (url: string) => Channels): StartRequest {
    const addresses = new NameAddresses("");
    const start = (url: string): ClientRequest => {
      const request = Object.assign(new EventEmitter(), { end: () => request, destroy: () => undefined });
      this.#clock.at(this.#clock.now() + this.#roundTripMs, () => {
        const [near, far] = this.#connect(url);
        request.emit("socket", near);
        if (this.hung.has(url)) return;
        near.once("data", () =>
          request.emit("upgrade", { headers: { upgrade: CHANNEL_PROTOCOL } }, near, NOTHING),
        );
        far.once("data", () => channelsAt(url).take({ headers: {} } as IncomingMessage, far, NOTHING));
        near.write("upgrade");
      });
      return request as unknown as ClientRequest;
    };
    return Object.assign(start, { addressesOf: () => addresses });
  }

  #connect(url: string): [Socket, Socket] {
    const connection: LinkConnection = { url, filter: () => true };
    this.connections.push(connection);
    const endFor = (way: 0 | 1): Socket => {
      const carry = (packet: Buffer): void =>
        this.#carry(way, packet.length, () => connection.filter(packet, way) && ends[1 - way]!.push(packet));
      const end = new Duplex({
        read: () => undefined,
        writev(writes, done) {
          const bytes = Buffer.concat(writes.map(({ chunk }) => chunk));
          for (let at = 0; at < bytes.length; at += PACKET_BYTES)
            carry(bytes.subarray(at, at + PACKET_BYTES));
          done();
        },
        destroy: (error, done) => {
          this.#carry(way, 0, () => connection.filter(NOTHING, way) && ends[1 - way]!.destroy());
          done(error);
        },
      });
      const self = () => end;
      return Object.assign(end, {
        setNoDelay: self,
        setTimeout: self,
        ref: self,
        unref: self,
      }) as Duplex as Socket;
    };
    const ends: [Socket, Socket] = [endFor(0), endFor(1)];
    return ends;
  }

  #carry(way: 0 | 1, bytes: number, arrive: () => void): void {
    const freeAt = Math.max(this.#freeAt[way]!, this.#clock.now()) + bytes / this.#bytesPerMs;
    this.#freeAt[way] = freeAt;
    this.#clock.at(freeAt + this.#roundTripMs / 2, arrive);
  }
}

const NOTHING = Buffer.alloc(0);
