import { webHost } from "../../shared/http/host.ts";
import { bodyText } from "../../shared/http/json.ts";
import { CLIENT_BODY_LIMIT_BYTES, checkContentLength } from "../../shared/http/limits.ts";
import { parseBodyArgument } from "../../shared/http/object/method-call.ts";
import { decodeArgument, encodeCommand } from "../../shared/replica/state-machine/command-text.ts";
import { drainingHost } from "../http/drain.ts";
import type { GroupMachine } from "./handle.ts";
import { isUpgrade, parseSocketArgument } from "./remote-watches.ts";

/** A request to /v1/object/METHOD of a group. `authorize` and the handler get their argument from one reading of its body. */
export class MethodRequest {
  readonly method: string;
  readonly request: Request;
  /** The request whose body is read: `request`, or a clone of it. */
  readonly #source: Request;
  #body: Promise<string> | undefined;

  /** With `isShared`, the body of `request` is left unread, so that `authorize` can read it before or after `argument`. */
  constructor(method: string, request: Request, isShared: boolean) {
    this.method = method;
    this.request = request;
    const needsClone = isShared && request.body !== null && !request.bodyUsed;
    this.#source = needsClone ? (request.clone() as Request) : request;
  }

  /** Reads the body at the first call. Rejects with `body-too-large`, `body-incomplete` or `bad-encoding`. */
  body(): Promise<string> {
    this.#body ??= this.#readBody();
    return this.#body;
  }

  /**
   * Returns a new copy of the argument that the method's schema or handler will get. Does not check that the method exists,
   * so that a caller who is not authorized cannot find that out.
   */
  async argument(machine: GroupMachine | undefined): Promise<unknown> {
    const { method, request } = this;
    if (isUpgrade(request)) return parseSocketArgument(method, request);
    const argument = parseBodyArgument(method, request, await this.body());
    if (machine === undefined || !Object.hasOwn(machine.commands, method)) return argument;
    // A command's argument reaches the handler as the text of a log entry, in which NaN, for example, can become null.
    const { schema, bytes } = encodeCommand(method, argument);
    return decodeArgument(method, schema, new TextDecoder().decode(bytes).slice(method.length));
  }

  /** Drops an unread clone, which would keep in memory all that is drained from `request`. */
  release(): void {
    if (this.#source !== this.request && !this.#source.bodyUsed)
      this.#source.body?.cancel().catch(() => undefined);
  }

  async #readBody(): Promise<string> {
    checkContentLength(this.request, CLIENT_BODY_LIMIT_BYTES);
    // An oversized clone is cancelled, because draining it would pile its bytes up in `request`.
    const host = this.#source === this.request ? drainingHost : webHost;
    return bodyText(await host.readBody(this.#source, CLIENT_BODY_LIMIT_BYTES));
  }
}
