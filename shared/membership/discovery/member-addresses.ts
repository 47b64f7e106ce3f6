import type { Introduction } from "../../peers/wire/exchange.ts";
import { isDurableObjectAddress } from "../../protocol/durable-object-base.ts";
import { findNode, nodesOf } from "../../raft/configuration.ts";
import type { Configuration, LogIndex, Member, NodeId } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { Turns } from "../../replica/turns.ts";
import type { LogStore } from "../../storage/log-store.ts";
import { isLoopback } from "../../util/loopback.ts";
import type { NodeOptions } from "../node-options.ts";
import { announcedAddress, baseUrlOf } from "./announced-address.ts";
import { asSeenFrom } from "./durable-object-addresses.ts";
import type { PeerDirectory } from "./peer-directory.ts";

/**
 * Chooses the addresses that a leader stores in the configuration. Joining nodes know no other addresses, so each must be
 * verified first.
 */

export interface AddressParts {
  readonly directory: PeerDirectory;
  readonly id: NodeId;
  readonly log: LogStore;
  readonly options: NodeOptions;
  readonly raft: RaftReader;
  readonly rpc: { readonly probe: AddressProbe };
  readonly turns: Turns;
}

const MAX_CANDIDATES = 16;

export type MemberAddress = Pick<Member, "id" | "address">;

/**
 * Checks that the node with `storeId` responds at `address`. Resolves with null if it does, and otherwise with the problem,
 * worded to follow the address in a sentence.
 */
type AddressProbe = (address: string, storeId: string) => Promise<string | null>;

/** Returns the possible addresses of a joining node, best first. `from` is the IP address that its RPC came from. */
export function candidatesOf(
  directory: PeerDirectory,
  other: Introduction,
  from: string | undefined,
): string[] {
  const announced = [other.address ?? [], other.otherAddresses ?? []].flat().slice(0, MAX_CANDIDATES);
  const all = [
    directory.known.listedAddressOf(other.id),
    ...announced.map((text) => announcedAddress({ text, from }, null)),
  ];
  return [...new Set(all.flatMap((address) => (address ? directory.known.asDialled(address) : [])))];
}

/**
 * Returns replacements for the stored addresses that a joining node could not use. `dialled` is where that node reached this
 * leader. A node that was alone, or was restored, has only guessed the address that it stored.
 */
export async function correctionsFor(
  dialled: string,
  { directory, id, log, options, raft, rpc }: AddressParts,
): Promise<MemberAddress[]> {
  const nodes = nodesOf(raft.configuration!);
  const reachedAt = baseUrlOf(directory.known.asDialled(dialled));
  if (reachedAt === null || isDurableObjectAddress(reachedAt)) return [];
  if (nodes.some(({ address }) => isDurableObjectAddress(address))) {
    return nodes
      .filter(({ address }) => isDurableObjectAddress(address))
      .map((node) => {
        const known = node.id === id ? directory.likelyAddress : directory.known.addressOf(node.id)!;
        return { id: node.id, address: asSeenFrom(reachedAt, id, known) };
      });
  }
  const stored = nodes.find((node) => node.id === id)?.address ?? "";
  const likely = directory.likelyAddress;
  const isTooLocal = (address: string) => isLocal(address) && !isLocal(reachedAt);
  // The stored address may be the client port, because an earlier release stored `--advertise` even in that case.
  const isForClients = stored === options.advertise && stored !== likely;
  if (nodes.length > 1 && !isTooLocal(stored) && !isForClients) return [];
  const answers = !isTooLocal(likely) && (await rpc.probe(likely, log.storeId)) === null;
  return [{ id, address: answers ? likely : reachedAt }];
}

const CHECK_EVERY_MS = 1000;
/** A stored address is replaced after this many failed probes in a row. Fewer failures may be transient. */
const FAILURES_TO_REPLACE = 3;
/**
 * How many address checks may keep a leader awake under one configuration. A check would never end if the new address leads
 * to the member only sometimes, as a load balancer's does.
 */
const MAX_ATTEMPTS_IN_DOUBT = 20;

interface AddressCheck extends MemberAddress {
  readonly stored: string;
  state: "open" | "probing" | "valid";
  /** The number of failed probes, or null until the first probe has ended. */
  failures: number | null;
}

/**
 * At a leader: finds stored addresses that no longer lead to their members. A member that was unreachable and was found
 * elsewhere has moved. That misses two cases: the leader itself, and a member whose new address is in the leader's peer
 * list. So if a member is reached at its announced address and another one is stored, the stored one is probed.
 */
export class OutdatedAddresses {
  readonly #parts: AddressParts;
  #checks: AddressCheck[] = [];
  #checkAt = 0;
  #inDoubt: { readonly configurationIndex: LogIndex; attempts: number } = {
    configurationIndex: 0,
    attempts: 0,
  };

  constructor(parts: AddressParts) {
    this.#parts = parts;
  }

  /** Whether no stored address is suspected. */
  get isSettled(): boolean {
    return this.#checks.every(({ state }) => state === "valid");
  }

  /**
   * Whether the check of a stored address is still undecided. The leader must then stay awake, because it would not finish
   * the check in the quiesced state.
   */
  get hasPendingAddressCheck(): boolean {
    return this.#inDoubt.attempts <= MAX_ATTEMPTS_IN_DOUBT && this.#checks.some(isInDoubt);
  }

  /** Starts the probes that are due. Returns the next member whose stored address must be updated, with its new address. */
  next(configuration: Configuration, now: number): MemberAddress | undefined {
    if (now >= this.#checkAt) {
      this.#checkAt = now + CHECK_EVERY_MS;
      const { configurationIndex } = this.#parts.raft;
      if (configurationIndex !== this.#inDoubt.configurationIndex)
        this.#inDoubt = { configurationIndex, attempts: 0 };
      this.#checks = nodesOf(configuration).flatMap((member) => this.#startOrContinueCheck(member) ?? []);
    }
    const storedFor = (id: NodeId) => findNode(configuration, id)?.address;
    const found =
      this.#parts.directory.known.moved.found.find(({ id, address }) =>
        mayReplace(storedFor(id) ?? address, address),
      ) ??
      this.#checks.find(
        ({ id, stored, failures }) => (failures ?? 0) >= FAILURES_TO_REPLACE && stored === storedFor(id),
      );
    return found && { id: found.id, address: found.address };
  }

  #startOrContinueCheck({ id, storeId, address: stored }: Member): AddressCheck | null {
    const address = this.#reachedAsAnnounced(id);
    if (address === null || !mayReplace(this.#parts.directory.known.asDialled(stored), address)) return null;
    const known = this.#checks.find(
      (one) => one.id === id && one.stored === stored && one.address === address,
    );
    const check: AddressCheck = known ?? { id, stored, address, state: "open", failures: null };
    if (check.state === "open") this.#probe(check, storeId).catch((error) => this.#parts.turns.fail(error));
    return check;
  }

  async #probe(check: AddressCheck, storeId: string): Promise<void> {
    check.state = "probing";
    if (isInDoubt(check)) this.#inDoubt.attempts++;
    const { directory, rpc } = this.#parts;
    const leads = async (to: string) => (await rpc.probe(directory.known.asDialled(to), storeId)) === null;
    const isValid = await leads(check.stored);
    check.failures = !isValid && (await leads(check.address)) ? (check.failures ?? 0) + 1 : 0;
    check.state = isValid ? "valid" : "open";
  }

  /**
   * Returns the address at which the member is reached if the member announces that same address, and otherwise null. Any
   * other address may belong to a proxy between two members.
   */
  #reachedAsAnnounced(id: NodeId): string | null {
    const { directory } = this.#parts;
    if (id !== this.#parts.id) {
      const address = directory.known.addressOf(id);
      return address === directory.known.clues.announcedBy(id) ? address : null;
    }
    const text = this.#parts.options.announcedAddress?.();
    const address = directory.dialledAt && baseUrlOf(directory.known.asDialled(directory.dialledAt));
    return text && address?.endsWith(directory.known.asDialled(text)) ? address : null;
  }
}

function isInDoubt({ failures }: AddressCheck): boolean {
  return failures === null || (failures > 0 && failures < FAILURES_TO_REPLACE);
}

/** A loopback address never replaces one that other machines can reach. */
function mayReplace(stored: string, address: string): boolean {
  return stored !== address && (isLocal(stored) || !isLocal(address));
}

function isLocal(address: string): boolean {
  return /^https?:/.test(address) && URL.canParse(address) && isLoopback(new URL(address).hostname);
}
