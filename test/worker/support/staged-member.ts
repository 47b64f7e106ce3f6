import { DurableObject } from "cloudflare:workers";

type MemberMethods = Record<string, (...args: unknown[]) => Promise<never>>;

/** By the name of each object in the real namespace: makes the member that it holds. May throw. */
export const memberMakers = new Map<string, (ctx: DurableObjectState) => object>();

let reloads = 0;

/** As under `vite dev`: each living object constructs a new member on the same state at its next event. */
export function hotReload(): void {
  reloads++;
}

/** An object that holds a member of any test's groups (stage.ts). So one binding serves all settings and state machines. */
export class StagedMember extends DurableObject {
  #current: MemberMethods;
  #reloads = reloads;

  constructor(ctx: DurableObjectState, env: object) {
    super(ctx, env);
    this.#current = this.#construct();
  }

  #construct(): MemberMethods {
    return memberMakers.get(this.ctx.id.name!)!(this.ctx) as MemberMethods;
  }

  get #member(): MemberMethods {
    if (this.#reloads !== reloads) this.#current = this.#construct();
    this.#reloads = reloads;
    return this.#current;
  }

  override fetch(request: Request): Promise<Response> {
    return this.#member.fetch!(request);
  }

  override alarm(): Promise<void> {
    return this.#member.alarm!();
  }

  override webSocketMessage(...args: unknown[]): Promise<void> {
    return this.#member.webSocketMessage!(...args);
  }

  override webSocketClose(...args: unknown[]): Promise<void> {
    return this.#member.webSocketClose!(...args);
  }

  exchange(...args: unknown[]): Promise<unknown> {
    return this.#member.exchange!(...args);
  }

  raftAsk(...args: unknown[]): Promise<unknown> {
    return this.#member.raftAsk!(...args);
  }

  raftIsBlank(...args: unknown[]): Promise<unknown> {
    return this.#member.raftIsBlank!(...args);
  }
}
