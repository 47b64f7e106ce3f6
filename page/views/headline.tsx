import type { VNode } from "preact";
import type { ShownNode } from "../shown.ts";
import { NodeBadge } from "./badge.tsx";

/** The page's headline. If `node` is set, its name is shown before the title. */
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
        {node && (
          <>
            Node <NodeBadge node={node} />
          </>
        )}{" "}
        {title}
      </h1>
      <p>{text}</p>
    </div>
  );
}
