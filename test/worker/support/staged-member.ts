import { DurableObject } from "cloudflare:workers";

type MemberMethods = Record<string, (...args: unknown[]) => Promise<never>>;

/** For each Durable Object name in the real namespace, the function that constructs its member. It may throw. */
export const memberMakers = new Map<string, (ctx: DurableObjectState) => object>();

let reloads = 0;

/**
 * Simulates a hot reload of `vite dev`: at its next event, each running Durable Object constructs a new member on the same
 * state.
 */
export function hotReload(): void {
  reloads++;
}

/**
 * A Durable Object that hosts a member of any test's groups (stage.ts), so that one binding serves all settings and state
 * machines.
 */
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
