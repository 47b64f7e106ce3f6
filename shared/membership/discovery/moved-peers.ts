import type { Introduction, Sighting } from "../../peers/wire/exchange.ts";
import type { NodeId } from "../../raft/types.ts";
import type { PeerContact } from "../../storage/peer-records.ts";
import type { Announcement } from "./announced-address.ts";
import { plainIp } from "./announced-address.ts";
import { dialAddress, hasMovedBetween, isUnchanged, possibleMoves, sourceOf } from "./move-evidence.ts";

/**
 * Finds members that have left their usual address, which is the one in the peer list, or else in the log.
 *
 *   usual   -> missing   RPCs keep failing
 *   missing -> moved     the member responds at one of its `possibleMoves`
 *   moved   -> missing   RPCs keep failing and there is another possible move, or a copy of the member responds
 *   any     -> usual     the member responds at its usual address
 *
 * Invariants:
 * 1. Raft messages go only to the usual address, or to an address at which the member itself has responded.
 * 2. No announcement displaces an address that works, because it may come from a clone.
 * 3. Only `possibleMoves` are probed. A member whose announcement and source address are unchanged since the last contact
 *    has none, unless the log has since supplied another usual address. Contacts are persisted, so this also holds after a
 *    restart.
 * 4. A contact describes the member as it was while its usual address worked. An RPC from another incarnation never
 *    overwrites it, because that would erase the evidence of a move.
 * 5. A node reports only its own contacts (`Sighting`), and a move only if it has seen the change itself, because a member's
 *    source address may differ between links. Sightings count until the member responds at its usual address.
 * 6. A sighting only adds an address to probe. It never changes the usual address, because it may be stale.
 */

/** A member counts as unreachable at an address after this many failed RPCs in a row. Fewer failures may be transient. */
const MIN_FAILURES = 3;
/** For how many incarnations the source address is remembered. */
const MAX_SOURCES = 64;

type Location =
  /** RPCs go to the usual address, and nothing is probed. `failures` is below `MIN_FAILURES`. */
  | { readonly state: "usual"; failures: number }
  /** RPCs go to the usual address. The possible moves are probed in turn, and `probes` counts the failed attempts. */
  | { readonly state: "missing"; probes: number }
  /** RPCs go to `address`, and the usual address is probed. `stored` was in the log at the last response from `address`. */
  | { readonly state: "moved"; readonly address: string; readonly stored: string | null; failures: number };

interface TrackedMember {
  location: Location;
  /** See `MoveEvidence.latest`. */
  latest: Announcement | null;
  /** The member's address in a peer's log. It stands in for the stored one until this node's configuration changes. */
  reported?: string | undefined;
  /** The incarnation that last sent an RPC or responded at the usual address. Used only to fill in `Sighting.run`. */
  latestRun?: string | undefined;
  /** The incarnation that last responded at the usual address. Unlike `PeerContact.run`, it is unset after a restart. */
  contactRun?: string | undefined;
  /** Set while another response like the last one would change nothing. Implies the state `usual` with no failures. */
  settled: PeerContact | null;
}

/** The persistent contacts (`PeerRecords.contacts`). */
export interface ContactStore {
  readonly contacts: Map<NodeId, PeerContact>;
  /** Saves the contacts with the next write. With `isUrgent`, starts that write. */
  save(isUrgent: boolean): void;
}

interface MemberAddresses {
  usualAddressOf(id: NodeId): string | null;
  storedAddressOf(id: NodeId): string | null;
  storeIdOf(id: NodeId): string | null;
  standsInForListed(id: NodeId, address: string): boolean;
}

/** Tracks members whose address has changed. Callers must have checked the member's id and store id. */
export class MovedPeers {
  readonly #known: MemberAddresses;
  readonly #tlsOnly: boolean;
  readonly #store: ContactStore | undefined;
  readonly #contacts: Map<NodeId, PeerContact>;
  readonly #members = new Map<NodeId, TrackedMember>();
  /** The source address of each incarnation's last RPC. A response does not show it. */
  readonly #sources = new Map<string | undefined, string>();
  /** The last sightings from each peer. They are kept apart, because one peer's may be out of date. */
  readonly #sightings = new Map<NodeId, readonly Sighting[]>();

  constructor(known: MemberAddresses, tlsOnly = false, store?: ContactStore) {
    this.#known = known;
    this.#tlsOnly = tlsOnly;
    this.#store = store;
    this.#contacts = store?.contacts ?? new Map();
    for (const [id, { changed }] of this.#contacts) this.#track(id).latest = changed ?? null;
  }

  /** Records the address that a member announces in an RPC. `from` is the sender's IP address, if known. */
  recordRpc(other: Introduction, from: string | undefined): void {
    const { id, address: text } = other;
    if (text === undefined) return;
    this.recordSource(other, from);
    const member = this.#members.get(id) ?? this.#track(id);
    member.latestRun = other.run;
    if (member.latest?.text === text && member.latest.from === from) return;
    member.latest = { text, from };
    member.settled = null;
    const contact = this.#contactOf(id);
    if (contact === undefined) return;
    // Without any source address to compare, no later move to another machine would be noticed.
    const lacksSource = from !== undefined && contact.text === text && sourceOf(contact) === undefined;
    const changed = isUnchanged(contact, member.latest, this.#tlsOnly) ? undefined : member.latest;
    this.#setContact(id, { ...contact, ...(lacksSource && { from: plainIp(from) }), changed });
  }

  /** Records where an RPC came from. The sender need not be identified yet: a follower may never send another RPC. */
  recordSource({ id, run }: Introduction, from: string | undefined): void {
    if (run === undefined || from === undefined || this.#sources.get(run) === from) return;
    const isFirst = !this.#sources.delete(run);
    this.#sources.set(run, from);
    if (this.#sources.size > MAX_SOURCES) this.#sources.delete(this.#sources.keys().next().value);
    const contact = this.#contactOf(id);
    if (!isFirst || contact === undefined) return;
    // No other write may follow in an idle cluster. Later changes wait for one, because a pool of proxies causes many.
    this.#store?.save(true);
    if (this.#members.get(id)?.contactRun === run) this.#setContact(id, { ...contact, from: plainIp(from) });
  }

  /** Records that a member responded at `address`. Returns whether the member has moved to that address. */
  recordAnswer(address: string, other: Introduction): boolean {
    const { id, run, address: text } = other;
    if (text === undefined) return false;
    const member = this.#members.get(id) ?? this.#track(id);
    const { settled, location } = member;
    if (settled?.address === address && settled.text === text && member.contactRun === run) return false;
    if (address === this.#known.usualAddressOf(id)) {
      member.location = { state: "usual", failures: 0 };
      member.latestRun = run;
      // The listed address applies again after a restart, and the contact must then still show that the member has left it.
      if (this.#known.standsInForListed(id, address)) return false;
      member.contactRun = run;
      member.settled = this.#setContact(id, this.#contactAt(address, other, text, member.latest));
      return false;
    }
    const hasMoved =
      location.state === "missing" ? this.#movesOf(id).includes(address) : address === this.addressOf(id);
    if (hasMoved)
      member.location = { state: "moved", address, stored: this.#known.storedAddressOf(id), failures: 0 };
    return hasMoved;
  }

  #contactAt(address: string, other: Introduction, text: string, latest: Announcement | null): PeerContact {
    const { id, storeId, run } = other;
    const contact = this.#contactOf(id);
    const stored = this.#known.storedAddressOf(id);
    // Until this incarnation sends an RPC, the last known source address stands in.
    const from = this.#sources.get(run) ?? latest?.from ?? contact?.from;
    const isDirect =
      (contact?.address === address && contact.isDirect) ||
      (latest !== null && dialAddress(latest, address, this.#tlsOnly) === address);
    return { storeId, address, stored, text, from: from && plainIp(from), isDirect, run };
  }

  #setContact(id: NodeId, seen: PeerContact): PeerContact {
    const isDirect = seen.isDirect || dialAddress(seen, seen.address, this.#tlsOnly) === seen.address;
    const before = this.#contactOf(id);
    const hasMoved = (before && hasMovedBetween(before, seen)) || before?.hasMoved;
    const contact = { ...seen, isDirect, run: isDirect ? undefined : seen.run, hasMoved };
    if (JSON.stringify(contact) === JSON.stringify(this.#contacts.get(id))) return contact;
    this.#contacts.set(id, contact);
    this.#store?.save(false);
    return contact;
  }

  /** Records the address that a peer's log has for a member. */
  recordReport({ id, address }: { readonly id: NodeId; readonly address: string }): void {
    const member = this.#members.get(id);
    if (member !== undefined) member.reported = address;
  }

  /**
   * Returns the sightings that may help `requester`. Every node contacts all members when it starts. So of two moved
   * nodes, the later one learns the other's address here, and then announces its own there.
   */
  sightingsFor(requester: NodeId): Sighting[] {
    if (!this.#hasMoved(requester)) return [];
    return [...this.#contacts].flatMap(([id, contact]) => {
      if (id === requester || !this.#hasMoved(id)) return [];
      const address = dialAddress(contact.changed ?? contact, contact.address, this.#tlsOnly);
      const run = this.#members.get(id)?.latestRun;
      return address === null ? [] : { id, storeId: contact.storeId, address, run };
    });
  }

  #hasMoved(id: NodeId): boolean {
    const contact = this.#contactOf(id);
    return (contact?.hasMoved ?? contact?.changed) !== undefined;
  }

  recordSightings(reporter: NodeId, sightings: readonly Sighting[]): void {
    this.#sightings.set(reporter, sightings);
    for (const { id, storeId } of sightings)
      if (!this.#members.has(id) && storeId === this.#known.storeIdOf(id)) this.#track(id);
  }

  #sightingsOf(id: NodeId): Sighting[] {
    if (this.#members.get(id)?.contactRun !== undefined) return [];
    const storeId = this.#known.storeIdOf(id);
    return [...this.#sightings.values()].flatMap((all) => all.find((one) => one.storeId === storeId) ?? []);
  }

  /** Must be called after each change of the configuration. Completes the contacts from before a member was in the log. */
  recordConfiguration(): void {
    for (const [id, member] of this.#members) {
      member.settled = null;
      member.reported = undefined;
      const contact = this.#contactOf(id);
      if (contact?.stored === null)
        this.#setContact(id, { ...contact, stored: this.#known.storedAddressOf(id) });
    }
  }

  /** Records the end of an RPC to a member. `reached` is true if that member itself responded, which `recordAnswer` has seen. */
  recordOutcome(id: NodeId, reached: boolean): void {
    const member = reached ? undefined : this.#members.get(id);
    if (member === undefined) return;
    member.settled = null;
    const { location } = member;
    if (location.state === "missing" || ++location.failures < MIN_FAILURES) return;
    const failed = this.addressOf(id);
    const moves = this.#movesOf(id);
    if (location.state === "moved" && moves.every((address) => address === failed)) return;
    member.location = { state: "missing", probes: moves[0] === failed ? 1 : 0 };
  }

  /**
   * Records the start of a discovery request, and returns the function to call at its end. Followers send each other no
   * other RPCs, so they would otherwise begin to search only during an election.
   */
  beginProbe(address: string): () => void {
    const before = [...this.#members].map(([id, { location }]) => ({ id, location }));
    return () => {
      for (const { id, location } of before) {
        const member = this.#members.get(id);
        // A response from the member has either replaced the location or left the member settled.
        if (member?.location !== location || member.settled !== null) continue;
        if (location.state === "missing") {
          if (address === this.#addressToProbe(id, location)) location.probes++;
        } else if (
          address === (this.addressOf(id) ?? this.#known.usualAddressOf(id)) &&
          this.#movesOf(id).length > 0
        )
          this.recordOutcome(id, false);
      }
    };
  }

  /** Records that `address` leads to a rejected copy of the member's data directory, not to the member. */
  recordCopy(id: NodeId, address: string): void {
    if (address !== this.addressOf(id)) return;
    this.#members.get(id)!.location = { state: "missing", probes: this.#movesOf(id).indexOf(address) + 1 };
  }

  /** Forgets the member with this id, unless its last contact was with the data directory `keptStoreId`. */
  forget(id: NodeId, keptStoreId?: string): void {
    if (keptStoreId !== undefined && this.#contacts.get(id)?.storeId === keptStoreId) return;
    this.#members.delete(id);
    this.#sightings.delete(id);
    if (this.#contacts.delete(id)) this.#store?.save(false);
  }

  #track(id: NodeId): TrackedMember {
    const member: TrackedMember = { location: { state: "usual", failures: 0 }, latest: null, settled: null };
    this.#members.set(id, member);
    return member;
  }

  #contactOf(id: NodeId): PeerContact | undefined {
    const contact = this.#contacts.get(id);
    return contact?.storeId === this.#known.storeIdOf(id) ? contact : undefined;
  }

  #movesOf(id: NodeId, usual = this.#known.usualAddressOf(id), sightings = this.#sightingsOf(id)): string[] {
    const member = this.#members.get(id);
    const stored = member?.reported ?? this.#known.storedAddressOf(id);
    const latest = member?.latest ?? null;
    return possibleMoves({ usual, stored, contact: this.#contactOf(id), latest, sightings }, this.#tlsOnly);
  }

  /** Whether the last contact with the member was at `address`, and no announcement or log suggests a move since. */
  isStillAt(id: NodeId, address: string): boolean {
    return this.#contactOf(id)?.address === address && this.#movesOf(id, address, []).length === 0;
  }

  /** The announced address that is probed if RPCs to the member keep failing; null if there is none. */
  nextAddressOf(id: NodeId): string | null {
    const announced = this.announcedBy(id);
    if (announced === null || announced === this.addressOf(id)) return null;
    return this.#movesOf(id).includes(announced) ? announced : null;
  }

  /** Returns the new address of a member that has moved, or null if its usual address applies. */
  addressOf(id: NodeId): string | null {
    const location = this.#members.get(id)?.location;
    return location?.state === "moved" ? location.address : null;
  }

  /** The moved members and their addresses, except those for which the log has newer information. */
  get found(): { readonly id: NodeId; readonly address: string }[] {
    const found = [];
    for (const [id, { location }] of this.#members) {
      if (location.state === "moved" && location.stored === this.#known.storedAddressOf(id))
        found.push({ id, address: location.address });
    }
    return found;
  }

  /** The addresses that members have announced to this node, moved or not. */
  get announced(): string[] {
    return [...this.#members.keys()].flatMap((id) => this.announcedBy(id) ?? []);
  }

  announcedBy(id: NodeId): string | null {
    const announcement = this.#members.get(id)?.latest ?? this.#contactOf(id);
    return announcement ? dialAddress(announcement, this.#known.usualAddressOf(id), this.#tlsOnly) : null;
  }

  /** Appends the addresses to probe: a possible move of each missing member, and the usual address of each moved one. */
  addAddressesToAsk(addresses: string[]): void {
    for (const [id, { location }] of this.#members) {
      const address = location.state === "usual" ? null : this.#addressToProbe(id, location);
      if (address !== null && !addresses.includes(address)) addresses.push(address);
    }
  }

  #addressToProbe(id: NodeId, location: Location): string | null {
    if (location.state !== "missing") return this.#known.usualAddressOf(id);
    const moves = this.#movesOf(id);
    return moves.length === 0 ? null : moves[location.probes % moves.length]!;
  }
}
