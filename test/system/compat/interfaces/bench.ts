import { setImmediate as nextTurn } from "node:timers/promises";

/** The network and the virtual time of nodes whose hosts are written as users wrote them. */
export class Bench {
  now = 0;
  readonly timers = new Map<string, { readonly at: number; readonly wake: () => void }>();
  /** By the nodes' addresses. */
  readonly handlers = new Map<string, (request: Request) => Promise<Response>>();
  /** The callbacks that were called. */
  readonly calls = new Set<string>();
  readonly errors: unknown[] = [];

  addressOf(id: string): string {
    return `http://${id.toLowerCase()}.test:8000`;
  }

  fetch(request: Request): Promise<Response> {
    return this.handlers.get(new URL(request.url).origin)!(request);
  }

  async post(address: string, body: string | Uint8Array): Promise<{ status: number; body: string }> {
    const reply = await this.fetch(
      new Request(`${address}/raft`, { method: "POST", body: body as BodyInit }),
    );
    return { status: reply.status, body: await reply.text() };
  }

  /** Lets time pass until `isTrue`. Throws the first error of a node, or after a virtual minute. */
  async until(isTrue: () => boolean): Promise<void> {
    for (const end = this.now + 60_000; !isTrue(); this.now += 2) {
      if (this.errors.length > 0) throw this.errors[0];
      if (this.now > end) throw new Error(`not after a minute: ${isTrue}`);
      for (const [id, { at, wake }] of [...this.timers]) {
        if (at > this.now) continue;
        this.timers.delete(id);
        wake();
      }
      await nextTurn();
    }
  }

  async settle<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false;
    const note = () => {
      isSettled = true;
    };
    promise.then(note, note);
    await this.until(() => isSettled);
    return await promise;
  }
}
