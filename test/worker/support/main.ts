import { DurableObject } from "cloudflare:workers";
import { RaftGroup as PlainRaftGroup, RaftObject as PlainRaftObject } from "../../../worker/main.ts";
import { settingsOf } from "./fuzzed-target.ts";
import { withPlatformCalls } from "./object-calls.ts";
import { StagedMember as PlainStagedMember } from "./staged-member.ts";

export * from "../../../worker/main.ts";
export { default } from "../../../worker/main.ts";
export { FaultyObject } from "./faulty-object.ts";

export class RaftObject extends withPlatformCalls(PlainRaftObject) {}

export class RaftGroup extends withPlatformCalls(PlainRaftGroup) {}

export class StagedMember extends withPlatformCalls(PlainStagedMember) {}

/** An empty Durable Object, for tests that need only its storage. */
export class PlainObject extends DurableObject {}

/** A node of one of the fuzzer's clusters. Its name identifies the cluster. */
export class FuzzedObject extends RaftObject {
  constructor(ctx: DurableObjectState, { FUZZED }: { FUZZED: object }) {
    super(ctx, { ...settingsOf(ctx.id.name ?? ""), RAFT: FUZZED });
  }
}
