import type { VNode } from "preact";
import type { ShownNode } from "../shown.ts";
import { NodeBadge } from "./badge.tsx";

/** What the page says first. The title follows the name of `node`. */
export function Headline({
  node,
  title,
  text,
}: {
  readonly node?: ShownNode | undefined;
  readonly title: string;
  readonly text: string;
}): VNode {
  return (
    <div class="headline" aria-live="polite">
      <h1>
        {node && <NodeBadge node={node} />} {title}
      </h1>
      <p>{text}</p>
    </div>
  );
}
