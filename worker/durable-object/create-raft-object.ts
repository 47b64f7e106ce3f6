import { usageError } from "../../shared/config/usage-error.ts";
import type { EmbeddedNode } from "../../shared/node/embedded-node.ts";
import type { ExchangeBody, TransportReply } from "../../shared/replica/ports.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import type { KnownOptions } from "../../shared/util/known-options.ts";
import { refuseUnknownOptions } from "../config/check-options.ts";
import { DEFAULT_BINDING, EDGE_STORE_LIMITS } from "../config/defaults.ts";
import { checkBinding } from "../config/load-environment.ts";
import type { DurableObjectBase, PeerStub, PlatformState } from "../platform/platform-types.ts";
import { EdgeNode } from "./node.ts";
import type { ProgramRoutes } from "./running-node.ts";

export interface RaftObjectOptions<Machine extends StateMachine = KeyValueStore> {
  /** The binding name for this class in wrangler.toml. Default: `RAFT`. */
  readonly binding?: string | undefined;
  /**
   * Creates the state machine that the log is applied to. Called once for each Durable Object, because several share an
   * isolate. Default: the key-value store, with its routes. All nodes of a cluster must run the same state machine.
   */
  readonly stateMachine?: (() => Machine) | undefined;
  /**
   * Custom HTTP routes on every node. Called for requests that match no built-in route, with the node's name and the
   * Worker's path prefix removed from the URL. Return undefined to respond with 404. The token, if set, is required here
   * too. RaftLiteErrors are sent as problem details. Request bodies have no size limit.
   */
  readonly fetch?: ProgramRoutes<Machine> | undefined;
  /**
   * Runs on the leader, at least once, when the `alarmAt` of an object (`defineObject`) is due. The callback may perform I/O
   * and must send a command that changes `alarmAt`. If it does not, or if it throws, it runs again after a backoff that
   * grows from 1 s to one hour.
   */
  readonly alarm?: ((node: EmbeddedNode<Machine>) => unknown) | undefined;
}

/** The members that `createRaftObject` adds to its base class. */
export interface RaftObject<Machine extends StateMachine = KeyValueStore> extends PeerStub {
  /**
   * The Raft node, for use in your own methods. Throws a RaftLiteError if the node is not running: `bad-configuration`
   * (500), `unknown-node` (404), `failed` or `stopped` (503).
   */
  readonly node: EmbeddedNode<Machine>;
  /** Handles a request from the front Worker. Never rejects. */
  fetch(request: Request): Promise<Response>;
  /**
   * The node's alarm handler. A Durable Object has only one alarm, so an override must call this method first, and must not
   * set an alarm.
   */
  alarm(): Promise<void>;
  /** The RPC entry point for other nodes. External clients cannot call it. */
  exchange(body: ExchangeBody, from?: string): Promise<TransportReply | null>;
}

/** The RPC that the front Worker sends to a Durable Object. Programs do not call it, so it is not part of `RaftObject`. */
export interface LeaderSource {
  /** Returns the leader's id, or null if it is unknown or the node is not running. Does not wake a quiesced cluster. */
  raftLeader(): Promise<string | null>;
}

/** A Durable Object class that you can export directly or extend first. */
export type RaftObjectClass<Base extends DurableObjectBase, Machine extends StateMachine> = new (
  ...args: ConstructorParameters<Base>
) => RaftObject<Machine> & InstanceType<Base>;

const OPTIONS: KnownOptions<RaftObjectOptions<StateMachine>> = {
  binding: true,
  stateMachine: true,
  fetch: true,
  alarm: true,
};

/**
 * Creates a Durable Object class in which each instance is one node of a cluster. The Durable Object's name is the node id,
 * and `env` (`Settings`) lists the other nodes. For `base`, pass `DurableObject` from "cloudflare:workers" (available only
 * on the platform) or your own subclass. Pass `DurableObject<Env>` to give `env` your own type.
 *
 * Throws `wrong-usage` for invalid options. If `env` or wrangler.toml is misconfigured, every route of the Durable Object
 * returns 500 `bad-configuration`, and the cause is logged.
 *
 * @example
 * export class Tally extends createRaftObject(DurableObject, { binding: "TALLY", stateMachine: () => tally.create() }) {}
 */
export function createRaftObject<
  Base extends DurableObjectBase,
  Machine extends StateMachine = KeyValueStore,
>(base: Base, options: RaftObjectOptions<Machine> = {}): RaftObjectClass<Base, Machine> {
  const { binding = DEFAULT_BINDING, stateMachine, fetch, alarm } = options;
  if (typeof base !== "function") {
    throw usageError('createRaftObject requires the DurableObject class from "cloudflare:workers"');
  }
  refuseUnknownOptions("createRaftObject", options, OPTIONS);
  checkBinding(binding);
  if (stateMachine !== undefined && typeof stateMachine !== "function") {
    throw usageError("stateMachine must be a factory function, for example () => counter.create()");
  }
  if (fetch !== undefined && typeof fetch !== "function") throw usageError("fetch must be a function");
  if (alarm !== undefined && typeof alarm !== "function") throw usageError("alarm must be a function");
  // The cast is safe: `Machine` defaults to `KeyValueStore` if no state machine is given.
  const createMachine =
    stateMachine ?? (() => new KeyValueStore(EDGE_STORE_LIMITS) as StateMachine as Machine);

  const Plain = base as unknown as new (state: PlatformState, env: object) => object;
  class NodeObject extends Plain implements RaftObject<Machine>, LeaderSource {
    readonly #edgeNode: EdgeNode<Machine>;

    constructor(state: PlatformState, env: object) {
      super(state, env);
      this.#edgeNode = new EdgeNode(state, env, { binding, createMachine, fetch, alarm });
    }

    get node(): EmbeddedNode<Machine> {
      return this.#edgeNode.embedded;
    }

    fetch(request: Request): Promise<Response> {
      return this.#edgeNode.fetch(request);
    }

    alarm(): Promise<void> {
      return this.#edgeNode.alarm();
    }

    exchange(body: ExchangeBody, from?: string): Promise<TransportReply | null> {
      return this.#edgeNode.exchange(body, from);
    }

    raftLeader(): Promise<string | null> {
      this.#edgeNode.recordRequest();
      return Promise.resolve(this.#edgeNode.leader);
    }
  }
  return NodeObject as unknown as RaftObjectClass<Base, Machine>;
}
