import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { ChaosAction } from "../../shared/chaos.ts";
import type { ObserveReply } from "../../shared/http/observe/observe-reply.ts";
import { causeFault } from "../actions.ts";
import type { SeenNode } from "../seen-node.ts";
import { isCutOff, isLive, linesOf, logEnd, roleOf } from "../seen-node.ts";
import { waitsFor } from "../situation.ts";
import type { Watcher } from "../watcher.ts";
import { termClass } from "./term-class.ts";

/** As many as a node reports. */
const COLUMNS = 50;

/** One row for each node, in which entries of the same index stand above each other. */
export function Logs({ watcher }: { readonly watcher: Watcher }): VNode {
  const end = Math.max(0, ...watcher.nodes.map(({ report }) => (report === null ? 0 : logEnd(report))));
  const box = useRef<HTMLDivElement>(null);
  const isAtEnd = useRef(true);
  // It follows the newest entry, unless the user has scrolled back.
  useLayoutEffect(() => {
    if (isAtEnd.current) box.current?.scrollTo({ left: box.current.scrollWidth });
  }, [end, innerWidth]);
  const onScroll = () => {
    const { scrollLeft, clientWidth, scrollWidth } = box.current!;
    isAtEnd.current = scrollLeft + clientWidth > scrollWidth - 20;
  };
  return (
    <div class="logs">
      <h2>Logs</h2>
      <div class="wide" ref={box} onScroll={onScroll}>
        <div class="rows">
          {watcher.nodes.map((node) => (
            <section key={node.id} class={isLive(node) ? "node" : "node old"} aria-label={`Node ${node.id}`}>
              <Facts node={node} watcher={watcher} />
              {node.report && <Log report={node.report} first={Math.max(0, end - COLUMNS)} />}
            </section>
          ))}
        </div>
      </div>
      <p class="note">
        Filled entries, up to the bar, are committed: a majority has them. Dashed ones may still be replaced.
        The colour is the term in which a leader took the entry. Commit is the number of the last committed
        entry, or -1 for none.
      </p>
    </div>
  );
}

interface NodeProps {
  readonly node: SeenNode;
  readonly watcher: Watcher;
}

function Facts({ node, watcher }: NodeProps): VNode {
  const { id, report } = node;
  return (
    <div class="facts">
      <p>
        <span
          class={
            isLive(node) ? `badge ${node.report.state} ${termClass(node.report.term)}` : "badge Down no-term"
          }
        >
          {id}
        </span>{" "}
        <b>{roleOf(node)}</b>
        {isCutOff(node) && ", cut off"}{" "}
      </p>
      <p class="note">
        {report && (
          <>
            <span>Term {report.term}</span> · <span>Commit {report.commitIndex}</span>{" "}
          </>
        )}
      </p>
      <p class="note">{waitsFor(node)} </p>
      <FaultButtons node={node} watcher={watcher} />
    </div>
  );
}

/** Each button stays the same element when its action turns into the opposite, and so keeps the focus. */
function FaultButtons({ node, watcher }: NodeProps): VNode {
  const [refusal, setRefusal] = useState<string | null>(null);
  const button = (action: ChaosAction, name: string) => (
    <button
      type="button"
      class="link"
      onClick={async () => setRefusal(await causeFault(watcher, node, action))}
    >
      {name} {node.id}
    </button>
  );
  const allowed = (node.report ?? watcher.reached[0]?.report)?.chaos ?? [];
  const canStop = node.contact === "crashed" || (node.contact !== "asking" && allowed.includes("stop"));
  return (
    <p class="note faults">
      {canStop && (isLive(node) ? button("stop", "Crash") : button("start", "Start"))}{" "}
      {isLive(node) &&
        allowed.includes("cut") &&
        (isCutOff(node) ? button("reconnect", "Reconnect") : button("cut", "Cut off"))}{" "}
      {/* A paused process has to end before it can start. */}
      {canStop && node.contact === "down" && button("stop", "Crash")}{" "}
      {refusal && <span role="alert">{refusal}</span>}
    </p>
  );
}

/** `first`: the index of the first column. A log that ends before it shows its own newest entries. */
function Log({ report, first }: { readonly report: ObserveReply; readonly first: number }): VNode {
  const from = logEnd(report) > first ? Math.max(first, report.logStart) : report.logStart;
  if (report.log.length === 0)
    return <p class="note">{from === 0 ? "Its log is empty." : "Its older entries were compacted."}</p>;
  return (
    <ol class="log" start={from} style={{ "--skipped": Math.max(0, from - first) }}>
      {linesOf(report, from).map(({ term, cmd }, at) => {
        const index = from + at;
        return (
          <li
            key={at}
            class={termClass(term)}
            title={cmd}
            data-committed={index <= report.commitIndex}
            data-bar={index === report.commitIndex}
          >
            <code>{cmd}</code>{" "}
            <small>
              #{index} · term {term}
            </small>{" "}
            {index > report.commitIndex && <span class="spoken">not committed </span>}
          </li>
        );
      })}
    </ol>
  );
}
