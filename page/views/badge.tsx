import type { VNode } from "preact";
import type { ShownNode } from "../shown.ts";
import { termClass } from "./term-class.ts";

export function Badge({
  id,
  kind,
  term,
}: {
  readonly id: string;
  readonly kind: string;
  readonly term: number;
}): VNode {
  return <span class={`badge ${kind} ${termClass(term)}`}>{id}</span>;
}

export function NodeBadge({ node: { id, role, isLive, state } }: { readonly node: ShownNode }): VNode {
  return <Badge id={id} kind={isLive ? role : "Down"} term={(isLive && state?.term) || 0} />;
}
