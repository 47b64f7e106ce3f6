import { DurableObject } from "cloudflare:workers";

type MemberMethods = Record<string, (...args: unknown[]) => Promise<never>>;

/** By the name of each object in the real namespace: makes the member that it holds. May throw. */
export const memberMakers = new Map<string, (ctx: DurableObjectState) => object>();

/** An object that holds a member of any test's groups (stage.ts). So one binding serves all settings and state machines. */
export class StagedMember extends DurableObject {
  readonly #member: MemberMethods;

  constructor(ctx: DurableObjectState, env: object) {
    super(ctx, env);
    this.#member = memberMakers.get(ctx.id.name!)!(ctx) as MemberMethods;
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
