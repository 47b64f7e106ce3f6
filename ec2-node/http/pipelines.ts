import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { defer } from "../defer.ts";

/** The most writes of one connection that run, or whose responses wait to be sent. */
const MAX_WEIGHT = 1024;
/** A read counts for more, because its response may be large. */
const READ_WEIGHT = 16;

/**
 * Limits the pipelined requests that one connection of node:http has in progress. node:http starts every request that it reads,
 * and reads megabytes in one turn. Without a limit, one client could fill the memory, and hold up the event loop for seconds.
 */
export class Pipelines {
  readonly #ofSocket = new WeakMap<Socket, Pipeline>();

  /** Calls `answer` when the request may start, in the connection's order, or never if the connection closes first. */
  run(req: IncomingMessage, res: ServerResponse, answer: () => Promise<Response>): Promise<Response> {
    const pipeline = this.#ofSocket.getOrInsertComputed(req.socket, pipelineOf);
    return pipeline.run(req.method === "GET" ? READ_WEIGHT : 1, res, answer);
  }
}

const pipelineOf = (socket: Socket): Pipeline => new Pipeline(socket);

class Pipeline {
  readonly #socket: Socket;
  /** Each function starts a request. The oldest comes first. */
  readonly #waiting: (() => void)[] = [];
  #weight = 0;
  #isPaused = false;
  #isStartDue = false;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  run(weight: number, res: ServerResponse, answer: () => Promise<Response>): Promise<Response> {
    const start = (): Promise<Response> => {
      this.#weight += weight;
      res.on("close", () => this.#release(weight));
      return answer();
    };
    if (this.#waiting.length === 0 && this.#weight < MAX_WEIGHT) return start();
    this.#pause();
    return new Promise((resolve) => this.#waiting.push(() => resolve(start())));
  }

  #release(weight: number): void {
    this.#weight -= weight;
    if (this.#waiting.length === 0 || this.#isStartDue) return;
    this.#isStartDue = true;
    defer(() => this.#startWaiting());
  }

  #startWaiting(): void {
    this.#isStartDue = false;
    if (!this.#socket.writable) return;
    while (this.#weight < MAX_WEIGHT && this.#waiting.length > 0) this.#waiting.shift()!();
    if (this.#waiting.length > 0 || !this.#isPaused) return;
    this.#isPaused = false;
    this.#socket.off("resume", this.#pauseAgain).resume();
  }

  #pause(): void {
    // The input that the fast path has left in the socket's buffer must be parsed first, or newer input could overtake it.
    if (this.#isPaused || this.#socket.readableLength > 0) return;
    this.#isPaused = true;
    this.#socket.on("resume", this.#pauseAgain).pause();
  }

  /** node:http resumes the socket after each request that it has read. */
  readonly #pauseAgain = (): void => void this.#socket.pause();
}
