import { once } from "node:events";
import { until } from "../until.ts";

interface HeapUsage {
  readonly usedSize: number;
  /** The size of buffers, which are not on the heap. */
  readonly backingStorageSize?: number;
}

/** A debugger connection to the isolate that all Durable Objects of a Worker share under Miniflare. */
export class Isolate implements Disposable {
  readonly #socket: WebSocket;
  readonly #answers: ((result: never) => void)[] = [];

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.onmessage = ({ data }) => {
      const { id, result } = JSON.parse(String(data)) as { readonly id?: number; readonly result: never };
      if (id !== undefined) this.#answers[id - 1]?.(result);
    };
  }

  /** Connects to the port that was passed to Miniflare as `inspectorPort`. */
  static async attach(inspectorPort: number): Promise<Isolate> {
    const targets = await (await fetch(`http://127.0.0.1:${inspectorPort}/json`)).json();
    const [target] = targets as [{ readonly webSocketDebuggerUrl: string }];
    const socket = new WebSocket(target.webSocketDebuggerUrl);
    await once(socket, "open");
    return new Isolate(socket);
  }

  /**
   * Returns the bytes in use after garbage collection. `poke` must make the isolate run, because an idle isolate does not
   * collect.
   */
  async liveMemory(poke: () => Promise<unknown>): Promise<number> {
    // Collect twice: the first pass frees the runtime's own objects, and the second frees the memory that they referenced.
    for (let round = 0; round < 2; round++) {
      let isCollected = false;
      void this.#call("HeapProfiler.collectGarbage").then(() => {
        isCollected = true;
      });
      await until("the garbage is collected", () => poke().then(() => isCollected));
    }
    const { usedSize, backingStorageSize = 0 } = await this.#call<HeapUsage>("Runtime.getHeapUsage");
    return usedSize + backingStorageSize;
  }

  /**
   * Like `liveMemory`, for a busy isolate, which would make new garbage before that method measures. A profile collects at
   * once, and the requests are sent together, so that no event runs between them.
   */
  async liveMemoryNow(): Promise<number> {
    await this.#call("HeapProfiler.startSampling");
    const collect = () => this.#call("HeapProfiler.getSamplingProfile");
    const [, , usage] = await Promise.all([
      collect(),
      collect(),
      this.#call<HeapUsage>("Runtime.getHeapUsage"),
    ]);
    return usage.usedSize + (usage.backingStorageSize ?? 0);
  }

  #call<Result>(method: string): Promise<Result> {
    return new Promise((resolve) => {
      this.#socket.send(JSON.stringify({ id: this.#answers.push(resolve), method }));
    });
  }

  [Symbol.dispose](): void {
    this.#socket.close();
  }
}
