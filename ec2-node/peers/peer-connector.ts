import type { NodeEvent } from "../../shared/replica/observe/events.ts";

/** Calls of `connectSoon` come in bursts, so they are collected for this long, and then handled together. */
const GATHER_MS = 50;

/**
 * Connects a node to all its peers in advance. Followers send each other no RPCs, so a new leader would otherwise connect
 * while clients wait. It runs only after `connectSoon`, so it causes no traffic in an idle cluster.
 */
export class PeerConnector {
  readonly #addresses: () => readonly string[];
  readonly #connect: (address: string) => unknown;
  #timer: NodeJS.Timeout | undefined;
  #isRunning = false;

  /** `connect` must do nothing if the peer is already connected. */
  constructor(addresses: () => readonly string[], connect: (address: string) => unknown) {
    this.#addresses = addresses;
    this.#connect = connect;
  }

  start(): void {
    this.#isRunning = true;
    this.connectSoon();
  }

  /**
   * Schedules connecting to all peers. Called when a connection may be missing: a peer has started, or the certificates have
   * changed.
   */
  readonly connectSoon = (): void => {
    if (!this.#isRunning) return;
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      for (const address of this.#addresses()) this.#connect(address);
    }, GATHER_MS);
  };

  report({ trace: { type } }: NodeEvent): void {
    if (type === "configuration" || type === "peer-reached" || type === "links") this.connectSoon();
  }

  close(): void {
    this.#isRunning = false;
    clearTimeout(this.#timer);
  }
}
