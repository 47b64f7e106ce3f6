import { refuseStrayCredentials } from "../../shared/config/stray-credentials.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import type { ExchangeBody, TransportReply } from "../../shared/node/ports.ts";
import type { EmbeddedNode } from "../../shared/node/requests/embedded-node.ts";
import type { StateMachine } from "../../shared/node/state-machine/state-machine.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { CREDENTIALS_ADVICE } from "../config/config.ts";
import { DEFAULT_BINDING, EDGE_STORE_LIMITS } from "../config/defaults.ts";
import { checkBinding } from "../config/load-environment.ts";
import type { DurableObjectBase, PeerStub, PlatformState } from "../platform/platform-types.ts";
import { EdgeNode } from "./node.ts";
import type { ProgramRoutes } from "./running-node.ts";

export interface RaftObjectOptions<Machine extends StateMachine = KeyValueStore> {
  /** Name of the binding of this class in wrangler.toml. Default: `RAFT`. */
  readonly binding?: string | undefined;
  /**
   * Creates the state machine that the log is applied to. Called once for each Durable Object, because several share an
   * isolate. Default: the key-value store, with its routes. All nodes of a cluster must run the same state machine.
   */
  readonly stateMachine?: (() => Machine) | undefined;
  /**
   * The program's own routes at every node. Called for requests that no route of the node takes, without the node's
   * name and the Worker's path in the URL. Return undefined for an unknown route: the answer is 404. A token guards
   * these routes too. RaftLiteErrors are answered as problem details. The size of bodies is not limited.
   */
  readonly fetch?: ProgramRoutes<Machine> | undefined;
  /**
   * Runs at the leader while the `alarmAt` of an object (`defineObject`) is due, at least once. It may do I/O, and must send
   * a command that moves the time. Otherwise, and if it throws, it runs again after 1 s, rising to an hour.
   */
  readonly alarm?: ((node: EmbeddedNode<Machine>) => unknown) | undefined;
}

/** The members that `createRaftObject` adds to its base class. */
export interface RaftObject<Machine extends StateMachine = KeyValueStore> extends PeerStub {
  /**
   * The node, for methods of your own. Throws RaftLiteErrors where it does not run: `bad-configuration` (500),
   * `unknown-node` (404), `failed` and `stopped` (503).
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
  /** Returns the leader's id, or null if it is unknown or the node is not running. Does not wake a quiet cluster. */
  raftLeader(): Promise<string | null>;
}

/** A class of Durable Objects, to be exported, or extended and exported. */
export type RaftObjectClass<Base extends DurableObjectBase, Machine extends StateMachine> = new (
  ...args: ConstructorParameters<Base>
) => RaftObject<Machine> & InstanceType<Base>;

/**
 * Makes a class of Durable Objects, each of which is one node of a cluster. A Durable Object's name is the node's id, and
 * `env` (`Settings`) names the other nodes. `base` is `DurableObject` of "cloudflare:workers", which only the platform has,
 * or your own class that extends it. With `DurableObject<Env>` the Durable Object's `env` has your type.
 *
 * Throws `wrong-usage` for wrong options. For a mistake in `env` or wrangler.toml every route of the Durable Object answers
 * 500 `bad-configuration`, and the log says what is wrong.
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
    throw usageError('createRaftObject takes DurableObject, imported from "cloudflare:workers"');
  }
  refuseStrayCredentials(options, [], CREDENTIALS_ADVICE);
  checkBinding(binding);
  if (stateMachine !== undefined && typeof stateMachine !== "function") {
    throw usageError("stateMachine must be a function that makes one, e.g. () => counter.create()");
  }
  if (fetch !== undefined && typeof fetch !== "function") throw usageError("fetch must be a function");
  if (alarm !== undefined && typeof alarm !== "function") throw usageError("alarm must be a function");
  // Without a given state machine, `Machine` is its default type.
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
      this.#edgeNode.requestDepth.recordRequest();
      return Promise.resolve(this.#edgeNode.leader);
    }
  }
  return NodeObject as unknown as RaftObjectClass<Base, Machine>;
}
