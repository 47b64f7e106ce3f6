import type { VNode } from "preact";
import type { ShownNode } from "../shown.ts";

export function Badge({ id, kind }: { readonly id: string; readonly kind: string }): VNode {
  return <span class={`badge ${kind}`}>{id}</span>;
}

/** Returns the CSS class of a node's badge and disc. */
export function kindOf({ role, isLive, isUnseen }: ShownNode): string {
  return isLive ? role : isUnseen ? "Down unseen" : "Down";
}

export function NodeBadge({ node }: { readonly node: ShownNode }): VNode {
  return <Badge id={node.id} kind={kindOf(node)} />;
}
