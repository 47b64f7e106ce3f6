import type { Introduction } from "../../peers/wire/exchange.ts";
import type { NodeId } from "../../raft/types.ts";
import type { AddressClues, MemberAddresses } from "./address-clues.ts";

/**
 * Finds members that have left their usual address, which is the one in the peer list, or else in the log.
 *
 *   usual   -> missing   RPCs keep failing
 *   missing -> moved     the member responds at one of its possible moves
 *   moved   -> missing   RPCs keep failing and there is another possible move, or a copy of the member responds
 *   any     -> usual     the member responds at its usual address
 *
 * Invariants:
 * 1. Raft messages go only to the usual address, or to an address at which the member itself has responded.
 * 2. No announcement displaces an address that works, because it may come from a clone.
 * 3. Only the usual address and the possible moves (`AddressClues.movesOf`) are probed.
 */

/** A member counts as unreachable at an address after this many failed RPCs in a row. Fewer failures may be transient. */
const MIN_FAILURES = 3;

type Location =
  /** RPCs go to the usual address, and nothing is probed. `failures` is below `MIN_FAILURES`. */
  | { readonly state: "usual"; failures: number }
  /** RPCs go to the usual address. The possible moves are probed in turn, and `probes` counts the failed attempts. */
  | { readonly state: "missing"; probes: number }
  /** RPCs go to `address`, and the usual address is probed. `stored` was in the log at the last response from `address`. */
  | { readonly state: "moved"; readonly address: string; readonly stored: string | null; failures: number };

/** Decides where each member's RPCs go. Callers must have checked the member's id and store id. */
export class MovedPeers {
  readonly #known: MemberAddresses;
  readonly #clues: AddressClues;
  readonly #onChange: () => void;
  /** A member without an entry is in the state `usual`. */
  readonly #locations = new Map<NodeId, Location>();

  /** `onChange` is called when a member changes its state. */
  constructor(known: MemberAddresses, clues: AddressClues, onChange: () => void) {
    this.#known = known;
    this.#clues = clues;
    this.#onChange = onChange;
  }

  /** Records that a member responded at `address`. Returns whether the member has moved to that address. */
  recordAnswer(address: string, other: Introduction): boolean {
    const { id, address: text } = other;
    if (text === undefined) return false;
    const isRepetition = this.#clues.recordResponse(address, other);
    if (isRepetition) return false;
    if (address === this.#known.usualAddressOf(id)) {
      this.#setLocation(id, { state: "usual", failures: 0 });
      this.#clues.recordContact(address, other, text);
      return false;
    }
    const isMissing = this.#locationOf(id).state === "missing";
    const hasMoved = isMissing ? this.#clues.movesOf(id).includes(address) : address === this.addressOf(id);
    if (hasMoved)
      this.#setLocation(id, {
        state: "moved",
        address,
        stored: this.#known.storedAddressOf(id),
        failures: 0,
      });
    return hasMoved;
  }

  /** Records the end of an RPC to a member. `reached` is true if that member itself responded, which `recordAnswer` has seen. */
  recordOutcome(id: NodeId, reached: boolean): void {
    if (reached || !this.#clues.has(id)) return;
    this.#clues.recordFailure(id);
    const location = this.#locationOf(id);
    if (location.state === "missing") return;
    location.failures++;
    if (location.failures < MIN_FAILURES) return;
    const failed = this.addressOf(id);
    const moves = this.#clues.movesOf(id);
    if (location.state === "moved" && moves.every((address) => address === failed)) return;
    // `probes` selects the next move to try, so skip the one that has just failed.
    this.#setLocation(id, { state: "missing", probes: moves[0] === failed ? 1 : 0 });
  }

  /**
   * Records the start of a discovery request, and returns the function to call at its end. Followers send each other no
   * other RPCs, so they would otherwise begin to search only during an election.
   */
  beginProbe(address: string): () => void {
    const before = this.#clues.ids.map((id) => ({ id, location: this.#locationOf(id) }));
    return () => {
      for (const { id, location } of before) {
        // A response from the member has either replaced the location or repeated the last contact.
        const isSilent = this.#locations.get(id) === location && !this.#clues.isContactCurrent(id);
        if (isSilent) this.#recordUnansweredProbe(id, location, address);
      }
    };
  }

  #recordUnansweredProbe(id: NodeId, location: Location, address: string): void {
    if (location.state === "missing") {
      if (address === this.#addressToProbe(id, location)) location.probes++;
      return;
    }
    const inUse = this.addressOf(id) ?? this.#known.usualAddressOf(id);
    if (address === inUse && this.#clues.movesOf(id).length > 0) this.recordOutcome(id, false);
  }

  /** Records that `address` leads to a rejected copy of the member's data directory, not to the member. */
  recordCopy(id: NodeId, address: string): void {
    if (address === this.addressOf(id))
      this.#setLocation(id, { state: "missing", probes: this.#clues.movesOf(id).indexOf(address) + 1 });
  }

  /** See `AddressClues.forget`. */
  forget(id: NodeId, keptStoreId?: string): void {
    if (this.#clues.forget(id, keptStoreId)) this.#locations.delete(id);
  }

  #locationOf(id: NodeId): Location {
    return this.#locations.getOrInsert(id, { state: "usual", failures: 0 });
  }

  #setLocation(id: NodeId, location: Location): void {
    const before = this.#locationOf(id);
    this.#locations.set(id, location);
    if (location.state !== before.state) this.#onChange();
  }

  /** Returns the new address of a member that has moved, or null if its usual address applies. */
  addressOf(id: NodeId): string | null {
    const location = this.#locations.get(id);
    return location?.state === "moved" ? location.address : null;
  }

  /** The announced address that is probed if RPCs to the member keep failing; null if there is none. */
  nextAddressOf(id: NodeId): string | null {
    const announced = this.#clues.announcedBy(id);
    if (announced === null || announced === this.addressOf(id)) return null;
    return this.#clues.movesOf(id).includes(announced) ? announced : null;
  }

  /** Whether any member is `missing` or `moved`. */
  get isAnyAway(): boolean {
    return this.#locations.values().some(({ state }) => state !== "usual");
  }

  /** The moved members and their addresses, except those for which the log has newer information. */
  get found(): { readonly id: NodeId; readonly address: string }[] {
    const found = [];
    for (const [id, location] of this.#locations) {
      if (location.state === "moved" && location.stored === this.#known.storedAddressOf(id))
        found.push({ id, address: location.address });
    }
    return found;
  }

  /** The addresses that members have announced to this node, moved or not. */
  get announced(): string[] {
    return this.#clues.ids.flatMap((id) => this.#clues.announcedBy(id) ?? []);
  }

  /** A possible move of each missing member, and the usual address of each moved one. */
  addressesToProbe(): string[] {
    return [...this.#locations].flatMap(([id, location]) => this.#addressToProbe(id, location) ?? []);
  }

  #addressToProbe(id: NodeId, location: Location): string | null {
    switch (location.state) {
      case "usual":
        return null;
      case "missing": {
        const moves = this.#clues.movesOf(id);
        return moves.length === 0 ? null : moves[location.probes % moves.length]!;
      }
      case "moved":
        // Do not keep asking at the new address. If another cluster took it over, that would be a request to join it.
        return this.#known.usualAddressOf(id);
    }
  }
}
