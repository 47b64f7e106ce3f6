import type { HttpMessage } from "../evidence/rpcs/http-reader.ts";

/** The three nodes of a lab. */
export const IDS: readonly string[] = ["A", "B", "C"];

/** The RPCs from one node to another, with their responses. */
export type RpcDirection = readonly [from: string, to: string];

export const WAYS: readonly RpcDirection[] = IDS.flatMap((from) =>
  IDS.filter((to) => to !== from).map((to) => [from, to] as const),
);

export interface HarnessEvents {
  /** A node has connected to a peer. */
  connected(): void;
  /** Reports that node `to` has sent bytes on a connection that node `from` opened. */
  answered(from: string, to: string): void;
  /** Reports the shell command that started a node. */
  ran(id: string, line: string): void;
  /** Reports an RPC. Returns a callback for the response, which gets null if the connection closes without one. */
  recordRpc(from: string, to: string, request: HttpMessage): (reply: HttpMessage | null) => void;
  printed(id: string, line: string): void;
  /** A node has exited unexpectedly. `how` is its exit code or signal. */
  ended(id: string, how: string): void;
}

/** Runs the lab's nodes, and injects crashes and partitions. */
export interface LabHarness {
  urlOf(id: string): string;
  /** Starts a node, without waiting until it responds. */
  start(id: string): Promise<void>;
  /** Call this once the node responds. Until then, its peers' connections to it are refused. */
  admit?(id: string): Promise<void>;
  crash(id: string): Promise<void>;
  /** From now on these nodes are cut off from all others, and the rest is connected. */
  isolate(ids: readonly string[]): Promise<void>;
  /** Until the next `isolate`, RPCs pass only in these directions. */
  openOnly?(ways: readonly RpcDirection[]): Promise<void>;
  /** Controls the order of events in an election. Absent if this harness cannot do that. */
  readonly steering?: Steering | undefined;
  close(): Promise<void>;
}

/** Lets the lab decide the order of events in an election. */
export interface Steering {
  /** Blocks further RPCs in a direction after the next response, and calls `onReply` at that moment. */
  closeAfterReply(way: RpcDirection, onReply: () => void): void;
  /** Pauses or resumes a node's processes. */
  pause(id: string, isPaused: boolean): void;
}
