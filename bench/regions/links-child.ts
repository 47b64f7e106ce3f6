import { readSync, writeSync } from "node:fs";
import { answerCalls } from "../support/child.ts";

/**
 * Carries IP packets between the regions' TUN devices, so that the members' own TCP sees the delay. A proxy would hide it from
 * slow start and retransmission. The last byte of a packet's destination is its region's number, from 1.
 */

export interface LinkSettings {
  /** By the numbers of the two regions, from 0. */
  readonly roundTripsMs: readonly (readonly number[])[];
  readonly megabits: number;
}

/** A link drops a packet that would queue for longer. */
const BUFFER_MS = 100;
const MTU = 1500;
const DESTINATION_BYTE = 19;

/** One direction between two regions. */
interface Link {
  readonly packets: { readonly bytes: Buffer; readonly dueAt: number }[];
  freeAt: number;
}

const scratch = Buffer.alloc(MTU);

function nextPacket(device: number): Buffer | null {
  try {
    return Buffer.from(scratch.subarray(0, readSync(device, scratch)));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EAGAIN") return null;
    throw error;
  }
}

export const links = {
  start({ roundTripsMs, megabits }: LinkSettings): void {
    const devices = process.env.TUN_DEVICES!.trim().split(" ").map(Number);
    const all = devices.map(() => devices.map((): Link => ({ packets: [], freeAt: 0 })));
    const forward = (from: number, now: number): void => {
      for (let bytes = nextPacket(devices[from]!); bytes !== null; bytes = nextPacket(devices[from]!)) {
        const to = bytes[DESTINATION_BYTE]! - 1;
        const link = all[from]![to];
        if (bytes[0]! >> 4 !== 4 || link === undefined || link.freeAt > now + BUFFER_MS) continue;
        link.freeAt = Math.max(link.freeAt, now) + bytes.length / (125 * megabits);
        link.packets.push({ bytes, dueAt: link.freeAt + roundTripsMs[from]![to]! / 2 });
      }
      for (const [to, { packets }] of all[from]!.entries())
        while (packets.length > 0 && packets[0]!.dueAt <= now)
          writeSync(devices[to]!, packets.shift()!.bytes);
    };
    // Node cannot wait for a TUN device, so poll. Each empty read throws, and needs no stack.
    Error.stackTraceLimit = 0;
    setInterval(() => {
      for (const from of devices.keys()) forward(from, performance.now());
    }, 1);
  },
};
answerCalls(links);
