import { findNode, nodesOf } from "../../raft/configuration.ts";
import type { Configuration, Member } from "../../raft/types.ts";
import type { NodeContext } from "../node-context.ts";
import type { Introduction } from "../wire/messages.ts";
import { announcedAddress, baseUrlOf } from "./moved-peers.ts";
import { asSeenFrom, isObject } from "./object-addresses.ts";
import type { PeerDirectory } from "./peer-directory.ts";

/** The addresses that a leader stores in the configuration. Nodes that join have no others, so each must have answered. */

const MOST_CANDIDATES = 16;

export type MemberAddress = Pick<Member, "id" | "address">;

/** Resolves with why the data directory `storeId` does not answer at `address`, in words that follow it; null: it does. */
export type Probe = (address: string, storeId: string) => Promise<string | null>;

/** Where a joining node may be, the best address first. `from`: the IP address that its call came from. */
export function candidatesOf(
  directory: PeerDirectory,
  other: Introduction,
  from: string | undefined,
): string[] {
  const said = [other.address ?? [], other.otherAddresses ?? []].flat().slice(0, MOST_CANDIDATES);
  const all = [
    directory.listedAddressOf(other.id),
    ...said.map((text) => announcedAddress({ text, from }, null)),
  ];
  return [...new Set(all.flatMap((address) => (address ? directory.asCalled(address) : [])))];
}

/**
 * The stored addresses that a node which has reached this leader at `dialled` could not use, with better ones. A node that was
 * alone, or was restored, has stored a guess.
 */
export async function correctionsFor(
  dialled: string,
  { id, raft, log, options }: NodeContext,
  directory: PeerDirectory,
  probe: Probe,
): Promise<MemberAddress[]> {
  const nodes = nodesOf(raft.configuration!);
  const reachedAt = baseUrlOf(directory.asCalled(dialled));
  if (reachedAt === null || isObject(reachedAt)) return [];
  if (nodes.some(({ address }) => isObject(address))) {
    return nodes
      .filter(({ address }) => isObject(address))
      .map((node) => {
        const known = node.id === id ? directory.likelyAddress : directory.addressOf(node.id)!;
        return { id: node.id, address: asSeenFrom(reachedAt, id, known) };
      });
  }
  const stored = nodes.find((node) => node.id === id)?.address ?? "";
  const likely = directory.likelyAddress;
  const isTooLocal = (address: string) => isLoopback(address) && !isLoopback(reachedAt);
  // An earlier release stored `--advertise` also where that is the clients' port.
  const isForClients = stored === options.advertise && stored !== likely;
  if (nodes.length > 1 && !isTooLocal(stored) && !isForClients) return [];
  const answers = !isTooLocal(likely) && (await probe(likely, log.storeId)) === null;
  return [{ id, address: answers ? likely : reachedAt }];
}

/** A member that has answered at a new address, which the configuration lacks. */
export function movedMember(
  configuration: Configuration,
  directory: PeerDirectory,
): MemberAddress | undefined {
  return directory.moved.found.find(({ id, address }) => {
    const stored = findNode(configuration, id)?.address ?? address;
    return stored !== address && (isLoopback(stored) || !isLoopback(address));
  });
}

function isLoopback(address: string): boolean {
  return /^https?:\/\/(localhost|127(\.\d+){3}|\[::1\])([:/]|$)/.test(address);
}
