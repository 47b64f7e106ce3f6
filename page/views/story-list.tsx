import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { TimelineEvent } from "../story.ts";
import { clockTime } from "../words.ts";
import { termClass } from "./term-class.ts";

const AT_ONCE = 8;

export function StoryList({ happenings }: { readonly happenings: readonly TimelineEvent[] }): VNode {
  const [count, setCount] = useState(AT_ONCE);
  return (
    <section class="story" aria-labelledby="story">
      <h2 id="story">What happened</h2>
      <ol>
        {happenings.slice(0, count).map(({ key, time, term, sentence: [what, why] }) => (
          <li key={key} class={termClass(term)}>
            <time class="note">{clockTime(time)}</time>{" "}
            <p>
              <b>{what}</b> {why}
            </p>
          </li>
        ))}
      </ol>
      {happenings.length === 0 && <p class="note">Nothing yet.</p>}
      {happenings.length > count && (
        <button type="button" class="link" onClick={() => setCount(count + 3 * AT_ONCE)}>
          Earlier
        </button>
      )}
    </section>
  );
}
