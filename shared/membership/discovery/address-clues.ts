import type { Introduction, Sighting } from "../../peers/wire/exchange.ts";
import type { NodeId } from "../../raft/types.ts";
import type { PeerContact } from "../../storage/peer-records.ts";
import type { Announcement } from "./announced-address.ts";
import { plainIp } from "./announced-address.ts";
import { dialAddress, hasMovedBetween, isUnchanged, possibleMoves, sourceOf } from "./move-evidence.ts";

/**
 * Collects the evidence that a member has moved. `MovedPeers` decides what to do about it.
 *
 *   usual address    the one in the peer list, or else the stored one
 *   stored address   the one in this node's log. A `reported` address is the one in a peer's log
 *   announcement     the address or port that the member names in an RPC, with the RPC's source IP address
 *   contact          the stored address and the announcement when the member last responded at its usual address
 *   direct contact   a contact at the very address that the member announces, so without a proxy in between
 *   sighting         an address to which a peer has seen the member move
 *
 * Invariants:
 * 1. A member whose announcement is unchanged since the last contact has no `possibleMoves`, unless the log has since
 *    supplied another usual address. Contacts are persisted, so this also holds after a restart.
 * 2. An RPC from another incarnation never overwrites a contact, because that would erase the evidence of a move.
 * 3. A node reports only its own contacts as sightings, and a move only if it has seen the change itself, because a member's
 *    source address may differ between links. Sightings count until the member responds at its usual address.
 * 4. A sighting only adds an address to probe. It never changes the usual address, because it may be stale.
 */

/** For how many incarnations the source address is remembered. */
const MAX_SOURCES = 64;

interface TrackedMember {
  /** See `MoveEvidence.latest`. */
  latest: Announcement | null;
  /** The member's address in a peer's log. It stands in for the stored one until this node's configuration changes. */
  reported?: string | undefined;
  /** The incarnation that last sent an RPC or responded at the usual address. Used only to fill in `Sighting.run`. */
  latestRun?: string | undefined;
  /** The incarnation that last responded at the usual address. Unlike `PeerContact.run`, it is unset after a restart. */
  contactRun?: string | undefined;
  /** The last contact, while another response like it would change nothing. */
  current: PeerContact | null;
}

/** The persistent contacts (`PeerRecords.contacts`). */
export interface ContactStore {
  readonly contacts: Map<NodeId, PeerContact>;
  /** Saves the contacts with the next write. With `isUrgent`, starts that write. */
  save(isUrgent: boolean): void;
}

export interface MemberAddresses {
  usualAddressOf(id: NodeId): string | null;
  storedAddressOf(id: NodeId): string | null;
  storeIdOf(id: NodeId): string | null;
  standsInForListed(id: NodeId, address: string): boolean;
}

/** Callers must have checked the member's id and store id. */
export class AddressClues {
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
    member.current = null;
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

  /** The members about whose address anything is known. Only those can be searched for. */
  get ids(): NodeId[] {
    return [...this.#members.keys()];
  }

  has(id: NodeId): boolean {
    return this.#members.has(id);
  }

  /** Returns whether a response only repeats the last contact. Starts tracking a new member, but records nothing else. */
  recordResponse(address: string, { id, run, address: text }: Introduction): boolean {
    const { current, contactRun } = this.#members.get(id) ?? this.#track(id);
    return current?.address === address && current.text === text && contactRun === run;
  }

  /** Records a response at the member's usual address, which announces `text`. Call it after `recordResponse`. */
  recordContact(address: string, other: Introduction, text: string): void {
    const { id, run } = other;
    const member = this.#members.get(id)!;
    member.latestRun = run;
    // The listed address applies again after a restart, and the contact must then still show that the member has left it.
    if (this.#known.standsInForListed(id, address)) return;
    member.contactRun = run;
    member.current = this.#setContact(id, this.#contactAt(address, other, text, member.latest));
  }

  /** Whether no RPC has failed, and no announcement or configuration has changed, since the last contact. */
  isContactCurrent(id: NodeId): boolean {
    return (this.#members.get(id)?.current ?? null) !== null;
  }

  recordFailure(id: NodeId): void {
    const member = this.#members.get(id);
    if (member !== undefined) member.current = null;
  }

  #contactAt(address: string, other: Introduction, text: string, latest: Announcement | null): PeerContact {
    const { id, storeId, run } = other;
    const contact = this.#contactOf(id);
    const stored = this.#known.storedAddressOf(id);
    // Prefer this incarnation's source address. Until it sends an RPC, that of the member's last RPC or contact stands in.
    const from = this.#sources.get(run) ?? latest?.from ?? contact?.from;
    const wasDirect = contact?.address === address && contact.isDirect;
    const isDirect = wasDirect || (latest !== null && this.#leadsTo(latest, address));
    return { storeId, address, stored, text, from: from && plainIp(from), isDirect, run };
  }

  #leadsTo(announcement: Announcement, address: string): boolean {
    return dialAddress(announcement, address, this.#tlsOnly) === address;
  }

  /** Completes a contact and returns it. Saves it if it differs from the last one. */
  #setContact(id: NodeId, seen: PeerContact): PeerContact {
    const isDirect = seen.isDirect || this.#leadsTo(seen, seen.address);
    const before = this.#contactOf(id);
    const hasMoved = (before && hasMovedBetween(before, seen)) || before?.hasMoved;
    // The incarnation is needed only behind a proxy, which may hide the member's source address (move-evidence.ts).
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

  /** Whether the member has moved between two contacts, or has announced another address since the last one. */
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
      member.current = null;
      member.reported = undefined;
      const contact = this.#contactOf(id);
      if (contact?.stored === null)
        this.#setContact(id, { ...contact, stored: this.#known.storedAddressOf(id) });
    }
  }

  /** Forgets a member, unless its last contact was with the data directory `keptStoreId`. Returns whether it did. */
  forget(id: NodeId, keptStoreId?: string): boolean {
    if (keptStoreId !== undefined && this.#contacts.get(id)?.storeId === keptStoreId) return false;
    this.#members.delete(id);
    this.#sightings.delete(id);
    if (this.#contacts.delete(id)) this.#store?.save(false);
    return true;
  }

  #track(id: NodeId): TrackedMember {
    const member: TrackedMember = { latest: null, current: null };
    this.#members.set(id, member);
    return member;
  }

  /** Returns the last contact, unless it was with an earlier member of this id. */
  #contactOf(id: NodeId): PeerContact | undefined {
    const contact = this.#contacts.get(id);
    return contact?.storeId === this.#known.storeIdOf(id) ? contact : undefined;
  }

  /** The addresses to which the member may have moved, best first. */
  movesOf(id: NodeId): string[] {
    return this.#movesFrom(id, this.#known.usualAddressOf(id), this.#sightingsOf(id));
  }

  #movesFrom(id: NodeId, usual: string | null, sightings: readonly Sighting[]): string[] {
    const member = this.#members.get(id);
    const stored = member?.reported ?? this.#known.storedAddressOf(id);
    const latest = member?.latest ?? null;
    return possibleMoves({ usual, stored, contact: this.#contactOf(id), latest, sightings }, this.#tlsOnly);
  }

  /** Whether the last contact with the member was at `address`, and no announcement or log suggests a move since. */
  isStillAt(id: NodeId, address: string): boolean {
    return this.#contactOf(id)?.address === address && this.#movesFrom(id, address, []).length === 0;
  }

  /** The address that the member announced in its last RPC, or else at the last contact. */
  announcedBy(id: NodeId): string | null {
    const announcement = this.#members.get(id)?.latest ?? this.#contactOf(id);
    return announcement ? dialAddress(announcement, this.#known.usualAddressOf(id), this.#tlsOnly) : null;
  }
}
