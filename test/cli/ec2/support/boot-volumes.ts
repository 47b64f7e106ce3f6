import { createCipheriv } from "node:crypto";
import { expect } from "vitest";
import type { BootMachine } from "./boot-machine.ts";

/** Contents of data volumes, and what the boot script is expected to do with them. */

export const MIB = 1 << 20;
export const ZEROS = Buffer.alloc(4 * MIB);
export const NOISE = createCipheriv("aes-128-ctr", Buffer.alloc(16, 7), Buffer.alloc(16)).update(ZEROS);

/** Returns a copy of `content` with hexadecimal bytes at the given offsets. */
export function patched(content: Buffer, patches: Record<number, string>): Buffer {
  const copy = Buffer.from(content);
  for (const [offset, bytes] of Object.entries(patches)) copy.write(bytes, Number(offset), "hex");
  return copy;
}

function expectUnchanged(machine: BootMachine, status: number, output: RegExp): void {
  const before = machine.shell('cksum <"$volume"');
  expect(machine.boot()).toEqual({ status, output: expect.stringMatching(output) });
  expect(machine.shell('cksum <"$volume"')).toBe(before);
}

export const expectMounted = (machine: BootMachine): void =>
  expectUnchanged(machine, 0, /^[^\n]* is mounted at /);
export const expectRefused = (machine: BootMachine): void => expectUnchanged(machine, 1, /: left as it is; /);

export const loseFirstBlock = 'dd if=/dev/zero of="$volume" bs=4K count=1 conv=notrunc';
