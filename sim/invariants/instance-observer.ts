import type { NodeStatus } from "../../shared/health/status.ts";
import type { LogIndex, NodeId, Term } from "../../shared/raft/types.ts";
import type { NodeEvent } from "../../shared/replica/observe/events.ts";
import type { ExchangeBody } from "../../shared/replica/ports.ts";
import type { LogEntry } from "../../shared/storage/entry.ts";
import type { DiskContent } from "../cluster/observed-disk.ts";
import { readExchange } from "../cluster/wire-exchange.ts";
import type { Counts } from "../counts.ts";
import type { Electorate } from "./members.ts";
import { electorateOf } from "./members.ts";
import type { MachineObserver, Monitor } from "./monitor.ts";

/** The state of a Durable Object instance at the moment when a new instance replaced it. */
interface Replaced {
  /** The name under which the instance is tracked as a replica. */
  readonly name: string;
  readonly durable: DiskContent;
  readonly leads: Term | null;
  /**
   * The voters and quorum size against which the instance's commits are checked. They can still change although the instance
   * can no longer write to disk, because Raft uses a configuration as soon as it is appended in memory.
   */
  electorate: Electorate;
  commit: LogIndex;
}

/**
 * Reports one instance of a Durable Object to the monitor. Once the instance is replaced, its writes and its role are no
 * longer attributed to the Durable Object. Its messages, commits and applied entries are still checked.
 */
export class InstanceObserver implements MachineObserver {
  readonly report: MachineObserver["report"];
  readonly #id: NodeId;
  readonly #monitor: Monitor;
  readonly #counts: Counts;
  #replaced: Replaced | null = null;
  #isOpening = true;
  /**
   * The index that the node committed during startup. A cluster's only voter commits its log while opening, but emits the
   * commit event only in its first loop turn. The observer records the commit early, and keeps the index to recognise that
   * later event.
   */
  #committedAtStart: LogIndex = 0;

  constructor(id: NodeId, { monitor, counts }: { readonly monitor: Monitor; readonly counts: Counts }) {
    this.#id = id;
    this.#monitor = monitor;
    this.#counts = counts;
    this.report = monitor.report;
  }

  /**
   * Called when the instance has opened. If the node has resumed its term as leader, records that leadership, because no
   * election event will report it.
   */
  runs({ state, term, raft }: NodeStatus): void {
    const { elections, logs } = this.#monitor;
    this.#commitAtStart(raft.commitIndex);
    this.#isOpening = false;
    if (state !== "Leader") return;
    this.#counts.add("objects: resumed terms");
    this.#monitor.does(this.#id, "resumes", { term });
    elections.leads(this.#id, term);
    logs.leads(this.#id, term);
  }

  #commitAtStart(index: LogIndex): void {
    const { logs } = this.#monitor;
    const { commit } = logs.of(this.#id);
    if (!this.#isOpening || index <= commit || logs.electorateAt(this.#id).quorum > 1) return;
    logs.committed(this.#id, index, commit);
    this.#committedAtStart = index;
  }

  replace(): void {
    const id = this.#id;
    const { logs, log, effects } = this.#monitor;
    const { durable, leads } = logs.of(id);
    const commit = this.#monitor.knownCommitted(id);
    const name = `${id}~${log.runOf(id)}`;
    this.#replaced = { name, durable, commit, leads, electorate: logs.electorateAt(id) };
    effects.rename(id, name);
    log.alias(id, name);
  }

  started(id: NodeId, content: DiskContent): void {
    this.#monitor.logs.forgetLost(id, content);
    this.#monitor.started(id, content);
  }

  ended(id: NodeId): void {
    this.#monitor.ended(id);
  }

  failed(id: NodeId, error: unknown): void {
    this.#monitor.failed(id, error);
  }

  opened(id: NodeId, applied: LogIndex): void {
    this.#monitor.opened(this.#replaced?.name ?? id, applied);
  }

  written(id: NodeId, content: DiskContent, from: LogIndex): void {
    if (this.#replaced === null) this.#monitor.written(id, content, from);
  }

  synced(id: NodeId, content: DiskContent): void {
    if (this.#replaced === null) this.#monitor.synced(id, content);
  }

  applied(id: NodeId, entry: LogEntry, result: unknown): void {
    this.#commitAtStart(entry.index);
    this.#monitor.applied(this.#replaced?.name ?? id, entry, result, this.#replaced?.commit);
  }

  dumped(id: NodeId, index: LogIndex, dump: string): void {
    this.#monitor.dumped(this.#replaced?.name ?? id, index, dump);
  }

  leaves(id: NodeId, to: NodeId, body: ExchangeBody): void {
    if (this.#replaced !== null) {
      this.#counts.add("objects: calls of replaced instances");
      this.#monitor.does(this.#replaced.name, `speaks to ${to}`);
    }
    const { durable } = this.#replaced ?? this.#monitor.logs.of(id);
    this.#monitor.leaves(id, to, body, durable);
    for (const { type, term, prevLogIndex = 0, entries = [] } of readExchange(body, to).messages ?? []) {
      const last = prevLogIndex + entries.length;
      if (type === "AppendEntries" && term >= durable.term && last > durable.log.length)
        this.report(
          "sent-is-durable",
          `${id} sends its log up to ${last}, its disk has ${durable.log.length} entries`,
        );
    }
  }

  traced(id: NodeId, event: NodeEvent): void {
    const { trace } = event;
    if (trace.type === "follower-lost-entries")
      this.report("nobody-is-refused", `${id} says that ${trace.peer} has lost entry ${trace.index}`);
    if (this.#replaced !== null) this.#tracedAfterEnd(this.#replaced, event);
    else if (trace.type !== "committed") this.#monitor.traced(id, event);
    else if (trace.index > this.#committedAtStart) {
      const previous = Math.max(trace.previous, this.#committedAtStart);
      this.#monitor.traced(id, { ...event, trace: { ...trace, previous } });
    }
  }

  #tracedAfterEnd(replaced: Replaced, event: NodeEvent): void {
    const { trace } = event;
    const monitor = this.#monitor;
    if (trace.type === "refused") monitor.traced(replaced.name, event);
    else monitor.does(replaced.name, trace.type, trace);
    if (trace.type === "leader") monitor.elections.leads(this.#id, trace.term);
    if (trace.type === "configuration")
      replaced.electorate = electorateOf(
        monitor.names.configuration(trace.configuration),
        replaced.commit > 0,
      );
    if (trace.type !== "committed") return;
    this.#counts.add("objects: commits of replaced instances");
    replaced.commit = trace.index;
    monitor.logs.commitUpTo(this.#id, trace.index, replaced.electorate, replaced.leads);
  }
}
