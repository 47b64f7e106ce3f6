import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { TimelineEvent } from "../shown.ts";
import { Badge } from "./badge.tsx";
import { termClass } from "./term-class.ts";

const AT_ONCE = 8;

export function StoryList({
  timeline,
  timeText,
}: {
  readonly timeline: readonly TimelineEvent[];
  readonly timeText: (time: number) => string;
}): VNode {
  const [count, setCount] = useState(AT_ONCE);
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the list scrolls, also with the keyboard
    <section class="story panel" aria-labelledby="story" tabIndex={0}>
      <h2 id="story">What happened</h2>
      <ol>
        {timeline.slice(0, count).map(({ key, time, isUndated, term, node, sentence: [what, why] }) => (
          <li key={key} class={termClass(term)}>
            <time class="note">{isUndated ? "not seen" : timeText(time)}</time>{" "}
            <p>
              <b>
                {node !== undefined && (
                  <>
                    Node <Badge id={node} kind={what.startsWith("leads") ? "Leader" : "Follower"} />{" "}
                  </>
                )}
                {what}
              </b>{" "}
              {why}
            </p>
          </li>
        ))}
      </ol>
      {timeline.length === 0 && <p class="note">Nothing yet.</p>}
      {timeline.length > count && (
        <button type="button" class="link" onClick={() => setCount(count + 3 * AT_ONCE)}>
          Earlier
        </button>
      )}
    </section>
  );
}
