import type { Member } from "../../raft/types.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";

/**
 * The state of one address in the peer list, and all of its transitions. `PeerList` applies them. A transition that changes
 * nothing returns the same object.
 *
 *   untried -> silent       an RPC has ended without identifying a node
 *   silent  -> untried      a peer was identified at another address during bootstrap
 *   any     -> identified   a peer responds, and is accepted
 *   any     -> refused      either node rejects the other. `self` remains `self`
 *   any     -> self         this node itself responds. It lasts until another node responds
 *   identified, refused -> silent   the node that was there has been replaced
 */

export type NodeIdentity = Pick<Member, "id" | "storeId">;

/** `node` is the last peer that was accepted at the address. `refusal` is the rejection since then, in either direction. */
export type AddressState =
  /** No RPC has ended since a new peer was last identified. */
  | { readonly type: "untried"; readonly node: null; readonly refusal: null }
  | { readonly type: "silent"; readonly node: null; readonly refusal: null }
  | { readonly type: "identified"; readonly node: NodeIdentity; readonly refusal: null }
  /** `node` is kept, so that no other id or data directory can take its place by responding twice. */
  | { readonly type: "refused"; readonly node: NodeIdentity | null; readonly refusal: PeerRefusal }
  /** Earlier findings are kept, because a load balancer may lead to that peer again. */
  | { readonly type: "self"; readonly node: NodeIdentity | null; readonly refusal: PeerRefusal | null };

export const UNTRIED: AddressState = { type: "untried", node: null, refusal: null };
export const SELF: AddressState = { type: "self", node: null, refusal: null };
const SILENT: AddressState = { type: "silent", node: null, refusal: null };

export function afterAttempt(state: AddressState): AddressState {
  return state.type === "untried" ? SILENT : state;
}

export function afterDiscoveryElsewhere(state: AddressState): AddressState {
  return state.type === "silent" ? UNTRIED : state;
}

export function afterOwnResponse(state: AddressState): AddressState {
  return state.type === "self" ? state : { ...state, type: "self" };
}

/** Another node has responded, and is not checked yet. */
export function afterOtherResponse(state: AddressState): AddressState {
  return state.type === "self" ? peerState(state.node, state.refusal) : state;
}

export function afterAcceptance(state: AddressState, { id, storeId }: NodeIdentity): AddressState {
  const isSame = state.type === "identified" && state.node.id === id && state.node.storeId === storeId;
  return isSame ? state : { type: "identified", node: { id, storeId }, refusal: null };
}

export function afterRefusal(state: AddressState, refusal: PeerRefusal): AddressState {
  return state.type === "self" ? { ...state, refusal } : { type: "refused", node: state.node, refusal };
}

/** An auto-join survey has found the data directory `storeId` here. That is no acceptance, so a rejection remains. */
export function afterSurvey(state: AddressState, storeId: string): AddressState {
  const isReplaced = state.node !== null && state.node.storeId !== storeId;
  return isReplaced ? peerState(null, state.refusal) : afterOtherResponse(state);
}

/** The id that belongs to this address has passed to a new member. Nothing that was found out applies to that member. */
export function afterIdReuse(state: AddressState): AddressState {
  if (state.type === "untried") return state;
  return state.type === "self" ? SELF : SILENT;
}

function peerState(node: NodeIdentity | null, refusal: PeerRefusal | null): AddressState {
  if (refusal !== null) return { type: "refused", node, refusal };
  return node === null ? SILENT : { type: "identified", node, refusal };
}
