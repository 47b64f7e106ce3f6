import { RaftLiteError } from "../../shared/errors.ts";
import { MEMBER_IDS } from "../../shared/groups/defaults.ts";
import type { HandleRequest, MemberAnswer, MemberRpc } from "../../shared/groups/member-rpc.ts";
import { classifyError, forbidsRetry } from "../../shared/groups/platform-error.ts";
import { isReload } from "../../shared/groups/reload.ts";
import { DURABLE_OBJECT_BASE } from "../../shared/protocol/durable-object-base.ts";
import { CLUSTER_VERSION_WITH_GROUPS } from "../../shared/raft/cluster-version.ts";
import { makeConfiguration } from "../../shared/raft/configuration.ts";
import type { Configuration } from "../../shared/raft/types.ts";
import type { ExchangeBody, TransportReply } from "../../shared/replica/ports.ts";
import { printable } from "../../shared/text/printable.ts";
import { fieldsOf } from "../../shared/util/json.ts";
import type { KnownOptions } from "../../shared/util/known-options.ts";
import { optionsProblem } from "../../shared/util/known-options.ts";
import type { Config } from "../config/config.ts";
import { badConfiguration } from "../config/config.ts";
import type { Environment } from "../config/load-environment.ts";
import { sendWithDepth } from "../durable-object/depth-context.ts";
import { NO_RETRY } from "../durable-object/identity.ts";
import { errorLine } from "../durable-object/running-node.ts";
import { DEPTH_HEADER, NAME_HEADER } from "../http/headers.ts";
import type { Location } from "../platform/locations.ts";
import { fillLocations, LOCATIONS, locationWarning } from "../platform/locations.ts";
import { logFailedRequest } from "../platform/platform-log.ts";
import type { GroupNamespace, PlatformStub } from "../platform/platform-types.ts";

/**
 * A member's RPC methods as they are sent. Each also carries the receiver's own name, because a Durable Object that was
 * started by its id does not know it (name.ts).
 */
interface NamedRpcs {
  exchange(body: ExchangeBody, name: string, from?: string): Promise<TransportReply | null>;
  raftAsk(request: HandleRequest, timeoutMs: number, name: string, depth?: number): Promise<MemberAnswer>;
  raftIsBlank(depth: number, name: string): Promise<boolean | null>;
}

/** The placement of a group's members. */
export interface GroupPlace {
  /**
   * The location hints for members A, B and C. A is the leader whenever possible. The platform honors hints on a best-effort
   * basis.
   */
  readonly locations: readonly [Location, Location, Location];
  /** Keeps all three members within a jurisdiction, such as `eu`. The same name in another jurisdiction is a different group. */
  readonly jurisdiction?: string | undefined;
}

/**
 * Chooses a group's location. The result must depend only on the name, because the platform uses a hint only on a Durable
 * Object's first request.
 */
export type PlaceGroup = (name: string) => GroupPlace;

const PLACE: KnownOptions<GroupPlace> = { locations: true, jurisdiction: true };
const NO_JURISDICTION =
  "the platform rejected the jurisdiction that place returned. Local workerd (wrangler dev, Vitest) does not support " +
  "jurisdictions, so omit it there";

/** The three Durable Objects of one group. Member A of NAME is the Durable Object `A/NAME`. */
export class MemberStubs {
  /**
   * The members that the platform has refused, each with the platform's reason. They are not retried during the current
   * client request.
   */
  readonly refusals = new Map<string, string>();
  readonly #name: string;
  readonly #namespace: GroupNamespace;
  readonly #locations: readonly Location[];

  /** Throws `bad-configuration` if `place` is invalid. A RaftLiteError from `place` is rethrown unchanged. */
  constructor({ config, durableObjects, warn }: Environment, name: string, place: PlaceGroup | undefined) {
    const namespace = durableObjects as GroupNamespace;
    this.#name = name;
    let cause = "place threw an error";
    try {
      const { locations, jurisdiction } = place === undefined ? defaultPlace(config) : checked(place(name));
      this.#locations = locations;
      const hints = MEMBER_IDS.map((id, at) => ({ id, location: locations[at]! }));
      const warning = place === undefined ? null : locationWarning(hints, jurisdiction);
      if (warning !== null) warn(`place: ${warning}`);
      cause = NO_JURISDICTION;
      this.#namespace = jurisdiction === undefined ? namespace : namespace.jurisdiction(jurisdiction);
    } catch (error) {
      if (error instanceof RaftLiteError) throw error;
      console.error(`raft-lite: no place for the group ${printable(`"${name}": ${errorLine(error)}`)}`);
      throw badConfiguration(`${cause}. See the Worker's log for details`);
    }
  }

  /** Returns a new stub without automatic retries. Every request through it carries the Durable Object's name (name.ts). */
  stubOf(id: string): PlatformStub & MemberRpc {
    const locationHint = this.#locations[(MEMBER_IDS as readonly string[]).indexOf(id)]!;
    const name = `${id}/${this.#name}`;
    const stub = this.#namespace.getByName(name, { retry: NO_RETRY, locationHint });
    const methods = stub as unknown as NamedRpcs;
    const ask = async <Result>(send: (depth?: number) => Promise<Result>, signal?: AbortSignal) => {
      try {
        return await sendWithDepth(send);
      } catch (error) {
        // An attempt that we aborted also throws, but is not a failure of the member.
        if (signal?.aborted !== true && !isReload(error)) this.#recordFailure(id, error);
        throw error;
      }
    };
    return {
      fetch(request) {
        request.headers.set(NAME_HEADER, encodeURIComponent(name));
        return ask((depth) => {
          if (depth === undefined) request.headers.delete(DEPTH_HEADER);
          else request.headers.set(DEPTH_HEADER, String(depth));
          return stub.fetch(request);
        }, request.signal);
      },
      exchange: (body, from) => methods.exchange(body, name, from),
      raftAsk: (request, timeoutMs) => ask((depth) => methods.raftAsk(request, timeoutMs, name, depth)),
      raftIsBlank: (depth) => methods.raftIsBlank(depth, name),
    };
  }

  #recordFailure(id: string, error: unknown): void {
    const found = classifyError(error);
    if (forbidsRetry(found)) this.refusals.set(id, found.reason);
    logFailedRequest(`${id}/${this.#name}`, found);
  }

  platformIdOf(id: string): string {
    return this.#namespace.idFromName(`${id}/${this.#name}`).toString();
  }

  /**
   * Returns the configuration in the group's first log entry. Each member writes that entry by itself, possibly years apart,
   * and all copies must be identical. So its bytes must never depend on a setting or a release. Its ids are derived from the
   * Durable Objects' ids, so they differ between namespaces and jurisdictions.
   */
  bootstrapConfiguration(): Configuration {
    const platformIds = MEMBER_IDS.map((id) => this.platformIdOf(id));
    return makeConfiguration({
      clusterId: platformIds[0]!.slice(-32),
      slots: MEMBER_IDS.map((id, at) => ({
        id,
        storeId: platformIds[at]!.slice(0, 32),
        address: `${DURABLE_OBJECT_BASE}/${id}`,
      })),
      level: CLUSTER_VERSION_WITH_GROUPS,
    });
  }
}

function defaultPlace({ nodes }: Config): GroupPlace {
  const listed = (id: string) => nodes.find((node) => node.id === id)?.location ?? null;
  // The non-null assertions are safe: even two configured hints leave at least one default region for the third member.
  const [a, b, c] = fillLocations(MEMBER_IDS.map(listed));
  return { locations: [a!, b!, c!] };
}

function checked(place: GroupPlace): GroupPlace {
  const { locations, jurisdiction } = fieldsOf(place);
  const areThree = Array.isArray(locations) && locations.length === MEMBER_IDS.length;
  if (!areThree || !locations.every((one) => LOCATIONS.includes(one)))
    throw badConfiguration(`place must return { locations: [a, b, c] }, each one of ${LOCATIONS.join(" ")}`);
  if (jurisdiction !== undefined && typeof jurisdiction !== "string")
    throw badConfiguration('the jurisdiction returned by place must be a string, such as "eu"');
  const problem = optionsProblem("the result of place", place, PLACE);
  if (problem !== null) throw badConfiguration(problem);
  return place;
}
