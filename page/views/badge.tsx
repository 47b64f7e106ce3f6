import type { VNode } from "preact";
import type { ShownNode } from "../shown.ts";

export function Badge({ id, kind }: { readonly id: string; readonly kind: string }): VNode {
  return <span class={`badge ${kind}`}>{id}</span>;
}

export function NodeBadge({ node: { id, role, isLive } }: { readonly node: ShownNode }): VNode {
  return <Badge id={id} kind={isLive ? role : "Down"} />;
}
