import type { ComponentChildren, VNode } from "preact";
import { durationText } from "../../../shared/text/duration-text.ts";
import { termClass } from "../../views/term-class.ts";
import { clockTime } from "../../words.ts";
import type { Period, SeenHistory } from "../seen-history.ts";
import { HISTORY_MS } from "../seen-history.ts";

/** Shows each node's role and term during the last minute, and when the cluster had no leader. */
export function LastMinute({
  history,
  ids,
}: {
  readonly history: SeenHistory;
  readonly ids: readonly string[];
}): VNode {
  const now = Date.now();
  const percent = (ms: number) => `${(100 * ms) / HISTORY_MS}%`;
  const bar = ({ from, to }: Period, kind: string, text: string, short = "", isCutOff?: boolean) => (
    <li
      class={kind}
      data-short={short}
      data-cut-off={isCutOff}
      title={`${text}, from ${clockTime(from)}`}
      style={{
        right: percent(now - to),
        width: percent(to - from),
        "--long": text.length,
        "--short": short.length,
      }}
    >
      <span>{text}</span>
    </li>
  );
  const unseen = (period: Period) => bar(period, "unseen", "Not seen");
  const periods = history.leadership(ids, now);
  const gap = periods.findLast(({ isLed }) => isLed === false);
  const lengthOf = ({ from, to }: Period) => durationText(to - from);
  return (
    <section class="history panel" aria-labelledby="history">
      <div class="legend">
        <h2 id="history">
          Last minute{" "}
          {gap && (
            <span class="note">
              · no leader for {lengthOf(gap)}
              {gap.to < now && `, until ${clockTime(gap.to).slice(0, -3)}`}
            </span>
          )}
        </h2>
        {["Leader", "Candidate", "Follower", "Down"].map((role) => (
          <span key={role}>
            <i class={role} /> {role.toLowerCase()}
          </span>
        ))}
        <span>
          <i data-cut-off="true" /> cut off
        </span>
        <span>
          <i class="unseen" /> not seen
        </span>
      </div>
      <Lane name="Cluster">
        {periods.map((one) =>
          one.isLed === null
            ? unseen(one)
            : one.isLed
              ? bar(one, "led", "Has a leader")
              : bar(one, "leaderless", `No leader for ${lengthOf(one)}`, lengthOf(one)),
        )}
      </Lane>
      {ids.map((id) => (
        <Lane key={id} name={id}>
          {history.phasesOf(id, now).map((phase) => {
            const { role, term, isCutOff } = phase;
            if (role === null) return unseen(phase);
            const text = role === "Down" ? role : `${role}, term ${term}${isCutOff ? ", cut off" : ""}`;
            return bar(
              phase,
              `${role} ${termClass(term)}`,
              text,
              role === "Down" ? role : `term ${term}`,
              isCutOff,
            );
          })}
        </Lane>
      ))}
      <p class="axis note" aria-hidden="true">
        <span>60 s ago</span>
        <span>30 s ago</span>
        <span>now</span>
      </p>
    </section>
  );
}

function Lane({ name, children }: { readonly name: string; readonly children: ComponentChildren }): VNode {
  return (
    <div class="lane">
      <b>{name}</b>
      <ol aria-label={`History of ${name}`}>{children}</ol>
    </div>
  );
}
