import { DurableObject } from "cloudflare:workers";
import { defineObject } from "../../shared/programs/objects/define-object.ts";
import type { RaftGroupsOptions, RaftMachineGroupsOptions } from "../../worker/groups/create-raft-groups.ts";
import { createRaftGroups } from "../../worker/groups/create-raft-groups.ts";

/** Uses of the option `authorize`. This file compiles only while its type fits; it is never run. */

declare const env: object;
const machine = defineObject({ initial: () => ({}), commands: { book: () => 1 } });

type Authorize = NonNullable<RaftGroupsOptions["authorize"]>;
declare const inner: Authorize;
declare const options: RaftMachineGroupsOptions<typeof machine>;

const withAll: Authorize = (...asked) => inner(...asked);
createRaftGroups(DurableObject, { env, authorize: withAll });
createRaftGroups(DurableObject, options);
// @ts-expect-error: a wrapper must forward all four parameters.
export const withThree: Authorize = (request, name, method) => inner(request, name, method);

// `argument` needs no check for undefined, whether its type is inferred or written.
export const inferred: Authorize = async (request, name, method, argument) =>
  (await argument()) === "ann" && (await inner(request, name, method, argument));
export const written: Authorize = async (
  _: Request,
  _name: string,
  _method: unknown,
  argument: () => Promise<unknown>,
) => (await argument()) === "ann";

export const forOperators: Authorize = async (request) => (request.headers.has("admin") ? "all" : true);
// @ts-expect-error: "all" is the only string.
createRaftGroups(DurableObject, { env, machine, authorize: () => "admin" });

const refusal = new Response(null, { status: 401 });
createRaftGroups(DurableObject, { env, authorize: () => refusal });
createRaftGroups(DurableObject, {
  env,
  machine,
  authorize: async (_request, _name, method, argument) =>
    (method === "book" && (await argument()) === "ann") || refusal,
});
// @ts-expect-error: a wrapper such as `(await inner(…)) && …` would take a refusing Response for true.
export const unsafeToWrap: Authorize = () => refusal;
// @ts-expect-error: an object would allow every request.
createRaftGroups(DurableObject, { env, authorize: () => ({ ok: false }) });
