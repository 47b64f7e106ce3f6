import { once } from "node:events";
import type { Socket } from "node:net";
import { connect, createServer } from "node:net";
import { LOCAL_HOST } from "../../../ec2-node/defaults.ts";

/** The port by which one node calls another. It passes bytes on without reading them, so nodes may speak any protocol over TCP. */
export class Link {
  readonly port: number;
  readonly #target: number;
  readonly #server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#passOn(socket));
  readonly #sockets = new Set<Socket>();
  #isOpen = true;
  #onReply: (() => void) | null = null;

  constructor(port: number, target: number) {
    this.port = port;
    this.#target = target;
  }

  async listen(): Promise<void> {
    await once(this.#server.listen(this.port, LOCAL_HOST), "listening");
  }

  /** Refuses connections until `listen`, as the port of a dead process does. */
  refuse(): void {
    this.#server.close();
    this.#drop();
  }

  /** A link that is not open breaks every connection off. */
  setOpen(isOpen: boolean): void {
    this.#isOpen = isOpen;
    this.#onReply = null;
    if (!isOpen) this.#drop();
  }

  closeAfterReply(onReply: () => void): void {
    this.#onReply = onReply;
  }

  #drop(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #passOn(caller: Socket): void {
    if (!this.#isOpen) {
      caller.destroy();
      return;
    }
    const called = connect({ host: LOCAL_HOST, port: this.#target, allowHalfOpen: true, noDelay: true });
    const drop = () => {
      caller.destroy();
      called.destroy();
    };
    for (const socket of [caller, called]) {
      this.#sockets.add(socket);
      socket.on("error", drop).on("close", () => this.#sockets.delete(socket));
    }
    caller.on("data", () => this.#isOpen || drop());
    called.on("data", () => {
      if (this.#onReply === null || !this.#isOpen) return;
      this.#isOpen = false;
      this.#onReply();
    });
    caller.pipe(called).pipe(caller);
  }
}
