import type { HttpMessage } from "../rpcs/http-reader.ts";

/** The three nodes of a lab. */
export const IDS: readonly string[] = ["A", "B", "C"];

/** The calls from one node to another, with their replies. */
export type RpcDirection = readonly [from: string, to: string];

export const WAYS: readonly RpcDirection[] = IDS.flatMap((from) =>
  IDS.filter((to) => to !== from).map((to) => [from, to] as const),
);

export interface HarnessEvents {
  /** A node has connected to a peer. */
  connected(): void;
  /** `to` has sent bytes on a connection of `from`. */
  answered(from: string, to: string): void;
  /** This command line runs the node. */
  ran(id: string, line: string): void;
  /** Returns what is to be called with the reply, or with null if the connection ends without one. */
  recordRpc(from: string, to: string, request: HttpMessage): (reply: HttpMessage | null) => void;
  printed(id: string, line: string): void;
  /** A node has ended that the lab did not crash. `how`: its exit code or signal. */
  ended(id: string, how: string): void;
}

/** Where the nodes run, and what can be done to them from outside. */
export interface LabHarness {
  urlOf(id: string): string;
  /** Does not wait until the node answers. */
  start(id: string): Promise<void>;
  /** The node answers. Until then its peers' connections are refused. */
  admit?(id: string): Promise<void>;
  crash(id: string): Promise<void>;
  /** From now on these nodes are cut off from all others, and the rest is connected. */
  isolate(ids: readonly string[]): Promise<void>;
  /** Until the next `isolate`, calls pass only in these directions. */
  openOnly?(ways: readonly RpcDirection[]): Promise<void>;
  /** Absent where the host does not allow it. */
  readonly steering?: Steering | undefined;
  close(): Promise<void>;
}

/** Lets the lab decide the order of events in an election. */
export interface Steering {
  /** Blocks further calls in a direction once a reply has come back in it, and reports that moment. */
  closeAfterReply(way: RpcDirection, onReply: () => void): void;
  /** Stops a node's processes, or lets them go on. */
  pause(id: string, isPaused: boolean): void;
}
