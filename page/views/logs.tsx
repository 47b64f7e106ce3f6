import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { printable } from "../../shared/text/printable.ts";
import type { ShownNode, ShownState } from "../shown.ts";
import { endOf, entriesBehind } from "../shown.ts";
import { NodeBadge } from "./badge.tsx";
import { termClass } from "./term-class.ts";

/** The number of log entries that a node reports. */
const COLUMNS = 50;
/** Entries are as wide as the longest command on display, within these numbers of characters. */
const CHARACTERS = { min: 11, max: 18 };
/** In pixels, as in the style sheets: a character, an entry's border, padding and gap, and a whole dense column. */
const WIDTHS = { character: 8, frame: 24, dense: 44 };
/** How many of its own entries a node shows if it is behind all columns. The rest of its row says how far. */
const ENTRIES_FAR_BEHIND = 3;

interface LogsProps {
  readonly nodes: readonly ShownNode[];
  readonly faultsOf?: ((position: number) => VNode) | undefined;
  /** The elements to highlight: a node `A`, an entry `A#2`, an index `#2`, or the leader's `indexes`. */
  readonly marks?: ReadonlySet<string>;
  readonly onChoose?: (id: string) => void;
  /**
   * The index of the first entry: 1 if the logs include Raft's internal entries and use Raft indexes, 0 if they hold only
   * commands, as in /status.
   */
  readonly firstIndex?: 0 | 1;
  /** Draws narrow cells, which show little more than each entry's term. */
  readonly isDense?: boolean;
  /** Further parts of the legend. */
  readonly children?: ComponentChildren;
}

/** Shows each node's log in a row, with the entries aligned by index. */
export function Logs({
  nodes,
  faultsOf,
  marks,
  onChoose,
  firstIndex = 0,
  isDense = false,
  children,
}: LogsProps): VNode {
  const end = Math.max(0, ...nodes.map(({ state }) => (state === null ? 0 : endOf(state))));
  const box = useRef<HTMLDivElement>(null);
  const isAtEnd = useRef(true);
  const longest = Math.max(
    CHARACTERS.min,
    ...nodes.flatMap(
      ({ state }) => state?.log.slice(-COLUMNS).map(({ cmd }) => partsOf(cmd).name.length) ?? [],
    ),
  );
  const wanted = isDense ? WIDTHS.dense : Math.min(longest, CHARACTERS.max) * WIDTHS.character + WIDTHS.frame;
  const lastLayout = useRef("");
  const fitColumns = () => {
    const wide = box.current!;
    const log = wide.querySelector<HTMLElement>(".log");
    const left = log === null ? 0 : log.offsetLeft - wide.offsetLeft;
    const width = columnWidth(wide.clientWidth - left, wanted);
    const layout = `${end} ${left} ${width} ${wide.clientWidth}`;
    if (lastLayout.current === layout) return;
    lastLayout.current = layout;
    wide.style.setProperty("--log-left", `${left}px`);
    wide.style.setProperty("--column", `${width}px`);
    // Scroll to the newest entry, unless the user has scrolled back.
    if (isAtEnd.current) wide.scrollTo({ left: wide.scrollWidth });
  };
  // The room changes with the nodes' buttons and with the window. A resize must be handled before the scroll events of its
  // frame, or `onScroll` would conclude from the narrower box that the user has scrolled back.
  useLayoutEffect(() => {
    fitColumns();
    addEventListener("resize", fitColumns);
    return () => removeEventListener("resize", fitColumns);
  });
  const onScroll = () => {
    const { scrollLeft, clientWidth, scrollWidth } = box.current!;
    isAtEnd.current = scrollLeft + clientWidth > scrollWidth - 20;
  };
  const behind = nodes.map((node) => entriesBehind(node, nodes));
  return (
    <div
      class={isDense ? "logs panel dense" : "logs panel"}
      style={{
        "--columns": Math.max(4, end - firstIndex),
        "--id-length": Math.max(...nodes.map(({ id }) => id.length)),
      }}
      data-indexes={marks?.has("indexes")}
    >
      <div class="legend">
        <h2>Logs</h2>
        <span>
          <i class="cell solid" /> committed
        </span>
        <span>
          <i class="cell" /> not yet committed
        </span>
        {nodes.some(({ isOutdated, state }) => isOutdated && state?.log.length) && (
          <span>
            <i class="cell stale" /> last known
          </span>
        )}
        <span>
          <i class="bar" /> commit index
        </span>
        <span>
          {[1, 2, 3].map((term) => (
            <i key={term} class={`swatch ${termClass(term)}`} />
          ))}{" "}
          terms
        </span>
        {children}
      </div>
      <div class="wide" ref={box} onScroll={onScroll}>
        <div class="rows">
          {nodes.map((node, at) => (
            <section
              key={node.id}
              class={node.isOutdated ? "node old" : "node"}
              aria-label={`Node ${node.id}`}
            >
              <div class="facts" data-marked={marks?.has(node.id)}>
                <Facts node={node} firstIndex={firstIndex} onChoose={onChoose} />
                {faultsOf?.(at)}
              </div>
              {node.state && (
                <Log
                  state={node.state}
                  progress={node.progress}
                  isMarked={(index) => marks?.has(`#${index}`) || marks?.has(`${node.id}#${index}`)}
                  first={Math.max(firstIndex, end - COLUMNS)}
                  firstIndex={firstIndex}
                  isBehind={behind[at]! > 0}
                />
              )}
              <Behind count={behind[at]!} />
            </section>
          ))}
        </div>
      </div>
    </div>
  );
}

/** Widens a column until a whole number of them fills the room for the logs, so that no entry is cut at the left edge. */
function columnWidth(room: number, wanted: number): number {
  return room / Math.max(2, Math.floor(room / wanted));
}

function Facts({
  node,
  firstIndex,
  onChoose,
}: {
  readonly node: ShownNode;
  readonly firstIndex: number;
  readonly onChoose: ((id: string) => void) | undefined;
}): VNode {
  const { id, role, isCutOff, state, waitsFor, address } = node;
  const status = waitsFor !== "" && <p class="note">{waitsFor} </p>;
  return (
    <>
      {onChoose ? (
        <button type="button" class="bare" aria-label={`State of ${id}`} onClick={() => onChoose(id)}>
          <NodeBadge node={node} />
        </button>
      ) : (
        <span class="name">
          <NodeBadge node={node} />
        </span>
      )}{" "}
      <div>
        <p>
          <b>{role}</b>
          {isCutOff && ", cut off"}{" "}
        </p>
        <p class="note">
          {state && (
            <>
              <span>Term {state.term}</span>
              <Commit index={state.commitIndex} firstIndex={firstIndex} />{" "}
            </>
          )}
        </p>
        {address === undefined && status}
      </div>
      {address !== undefined && (
        <div class="where">
          <p class="note" title={address}>
            {address.replace(/^https?:\/\//, "")}{" "}
          </p>
          {status}
        </div>
      )}
    </>
  );
}

/** With Raft's indexes, a commit index of 0 is spelled out, because in /status it means that the first entry is committed. */
function Commit({ index, firstIndex }: { readonly index: number; readonly firstIndex: number }): VNode {
  if (index !== 0 || firstIndex === 0)
    return (
      <>
        {" · "}
        <span>Commit {index}</span>
      </>
    );
  return (
    <span class="nothing-committed">
      {" "}
      Nothing committed<span class="spoken"> (Commit 0)</span>
    </span>
  );
}

function Behind({ count }: { readonly count: number }): VNode | null {
  if (count === 0) return null;
  return (
    <p class="behind" style={{ "--count": count }}>
      {count.toLocaleString("en")} {count === 1 ? "entry" : "entries"} behind
    </p>
  );
}

/** Splits the size or count off a text such as `PUT app/color (5 bytes)`, which leaves the cell's room to the key. */
function partsOf(cmd: string): { readonly name: string; readonly details: string } {
  const [, name = cmd, details = ""] = /^((?:PUT|TXN|BATCH) .*)( \(\d+ [a-z, ]+\))$/s.exec(cmd) ?? [];
  return { name, details };
}

/** Shows one log from the index `first`. A log that ends before that index shows its own newest entries instead. */
function Log({
  state,
  progress,
  isMarked,
  first,
  firstIndex,
  isBehind,
}: {
  readonly state: ShownState;
  readonly progress: ShownNode["progress"];
  readonly isMarked: (index: number) => boolean | undefined;
  readonly first: number;
  readonly firstIndex: number;
  readonly isBehind: boolean;
}): VNode {
  const { log, logStart, commitIndex } = state;
  const end = endOf(state);
  const from = Math.max(logStart, end > first ? first : end - (isBehind ? ENTRIES_FAR_BEHIND : COLUMNS));
  if (log.length === 0)
    return (
      <p class="note">{from === firstIndex ? "The log is empty." : "Older entries have been compacted."}</p>
    );
  return (
    <ol
      class="log"
      start={from}
      data-match={progress && progress.matchIndex >= first}
      data-next={progress && progress.nextIndex >= first}
      style={{
        "--skipped": Math.max(0, from - first),
        "--match": progress && progress.matchIndex - first,
        "--next": progress && progress.nextIndex - first,
      }}
    >
      {log.slice(from - logStart).map(({ term, cmd }, at) => {
        const index = from + at;
        const { name, details } = partsOf(cmd);
        return (
          <li
            key={at}
            class={termClass(term)}
            title={printable(cmd)}
            data-committed={index <= commitIndex}
            data-bar={index === commitIndex}
            data-marked={isMarked(index)}
          >
            <code>
              {cmd.startsWith("SET ") && <span class="verb">SET </span>}
              {printable(name.replace(/^SET /, ""))}
              {details && <span class="spoken">{details}</span>}
            </code>{" "}
            <small>
              <span>#{index}</span>
              <span class="dot"> · </span>
              <span class="of-term">
                <span class="word">term </span>
                {term}
              </span>
              {details.includes("expires") && " · expires"}
            </small>{" "}
            {index > commitIndex && <span class="spoken">not committed </span>}
          </li>
        );
      })}
    </ol>
  );
}
