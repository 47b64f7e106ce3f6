import type { Sighting } from "../../peers/wire/exchange.ts";
import { httpsAddress } from "../../protocol/https-address.ts";
import type { PeerContact } from "../../storage/peer-records.ts";
import type { Announcement } from "./announced-address.ts";
import { announcedAddress, ipOf, plainIp } from "./announced-address.ts";

/**
 * Distinguishes a member that has moved from one whose link is down. Only the first may be dialed at another address: the
 * usual one may belong to a proxy that encrypts the traffic, or that cuts the link on purpose.
 */

interface MoveEvidence {
  /** The address from the peer list, or else from the log. */
  readonly usual: string | null;
  /** The address in the log. */
  readonly stored: string | null;
  /** The last contact at a usual address. Undefined if there was none. */
  readonly contact: PeerContact | undefined;
  /** The announcement in the member's last RPC. After a restart it is `PeerContact.changed`, or null. */
  readonly latest: Announcement | null;
  /** What peers have reported about the member. */
  readonly sightings: readonly Sighting[];
}

/**
 * Returns the addresses to which the member may have moved. The stored address comes first, because a leader has verified
 * it, whereas an announcement may come from a clone.
 */
export function possibleMoves(evidence: MoveEvidence, tlsOnly: boolean): string[] {
  const { usual, stored, contact, latest } = evidence;
  const resolve = (announcement: Announcement) => dialAddress(announcement, usual, tlsOnly);
  const addresses = new Set<string | null>();
  if (contact !== undefined) {
    const isNewlyStored = stored !== null && stored !== (contact.stored ?? stored);
    // A contact says nothing about a usual address that the log has supplied since. That address may even be older than the
    // contact: a joining node meets the leader before it gets the log.
    const isOutdated = (isNewlyStored || contact.isDirect) && usual === stored && usual !== contact.address;
    // An unchanged announcement outranks the log, even if it is older. A proxy on another host can pass for the member itself,
    // and a newly stored address then looks like a move. A member that did move must call this node to be found.
    if (latest !== null && !isOutdated && isUnchanged(contact, latest, tlsOnly)) {
      // The address of the last contact may stand in for one from the log that the member no longer announces.
      const isLeft = usual === stored && usual !== contact.address && usual !== resolve(latest);
      return isLeft && resolve({ text: contact.address }) !== null ? [contact.address] : [];
    }
    // If both nodes have moved, neither hears from the other, and only the log can tell. But a leader may also store an
    // address that the member has had all along, behind this node's proxy.
    if (isNewlyStored && (contact.isDirect || stored !== resolve(contact)))
      addresses.add(resolve({ text: stored }));
  }
  if (latest !== null) addresses.add(resolve(latest));
  for (const address of relayedMoves(evidence, tlsOnly)) addresses.add(address);
  return [...addresses].filter((address): address is string => address !== null && address !== usual);
}

/**
 * The moves that peers have seen, except those that the last contact through a proxy already reflects. Incarnations are
 * compared as well as addresses, because the proxy may hide the member's source address from this node.
 */
function relayedMoves({ usual, contact, sightings }: MoveEvidence, tlsOnly: boolean): (string | null)[] {
  const known = contact?.isDirect === false ? dialAddress(contact, null, tlsOnly) : null;
  return sightings
    .filter(({ run }) => run === undefined || run !== contact?.run)
    .map(({ address }) => dialAddress({ text: address }, usual, tlsOnly))
    .filter((address) => address !== known);
}

/** Whether the member's announcement or source address differs between two contacts. */
export function hasMovedBetween(before: PeerContact, after: PeerContact): boolean {
  const from = before.from ?? after.from;
  return before.text !== after.text || from !== (after.from ?? from);
}

export function isUnchanged(contact: PeerContact, latest: Announcement, tlsOnly: boolean): boolean {
  // A member may leave its own address while that still works. The contact then already has the new announcement.
  if (contact.isDirect) return dialAddress(latest, contact.address, tlsOnly) === contact.address;
  if (contact.text !== latest.text) return false;
  const from = sourceOf(contact);
  return from === undefined || from === plainIp(latest.from ?? from);
}

/** The member's IP address at the contact. If it sent no RPC, an address with its own port is taken to be its own. */
export function sourceOf({ address, text, from }: PeerContact): string | undefined {
  return from ?? (address.endsWith(text) ? ipOf(address) : undefined);
}

/** Returns the base URL to dial for an announcement, or null if there is none that may replace `usual`. */
export function dialAddress(
  announcement: Announcement,
  usual: string | null,
  tlsOnly: boolean,
): string | null {
  if (!tlsOnly) return announcedAddress(announcement, usual);
  // With `tlsOnly` the members terminate TLS themselves, so https:// does not indicate a proxy.
  const address = announcedAddress(announcement, usual?.replace("https:", "http:") ?? null);
  return address && httpsAddress(address);
}
