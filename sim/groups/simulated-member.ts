import { RaftLiteError } from "../../shared/errors.ts";
import type { BootstrappingMember } from "../../shared/groups/blank-member.ts";
import { executeCall, isGroupEmpty } from "../../shared/groups/blank-member.ts";
import type { GroupHost } from "../../shared/groups/host.ts";
import type { CommandRequest, MemberAnswer } from "../../shared/groups/member-rpc.ts";
import { errorAnswer } from "../../shared/groups/member-rpc.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import { originOfCall } from "../../shared/storage/entry.ts";
import type { SimulatedCluster } from "../cluster/machine.ts";
import type { SimulatedDurableObject } from "../cluster/simulated-durable-object.ts";
import type { Random } from "../random.ts";
import type { Registers } from "./registers.ts";
import { simulatedGroupHost } from "./simulated-group-host.ts";

/** A command, or the read of a register. */
export type AskedOfMember = CommandRequest | { readonly key: string };

/**
 * During fault injection, this fraction of attempts is rejected because the member's program does not know the command. That
 * simulates a deployment in progress.
 */
const shareOfRefusals = 0.04;

/** The simulator's counterpart of worker/groups/group-member.ts. It connects one Durable Object to the code of shared/groups. */
export class SimulatedMember {
  readonly durableObject: SimulatedDurableObject;
  readonly #cluster: SimulatedCluster;
  readonly #registers: Registers;
  readonly #random: Random;
  readonly #host: GroupHost;

  constructor(
    durableObject: SimulatedDurableObject,
    cluster: SimulatedCluster,
    registers: Registers,
    random: Random,
  ) {
    this.durableObject = durableObject;
    this.#cluster = cluster;
    this.#registers = registers;
    this.#random = random;
    this.#host = simulatedGroupHost(cluster.scheduler, durableObject.options.clock);
  }

  /**
   * Sends a request to this member. As on the real platform, the promise rejects if the Durable Object's instance ends
   * before it responds.
   */
  ask(request: AskedOfMember, timeoutMs: number): Promise<MemberAnswer> {
    const { monitor, counts } = this.#cluster;
    return new Promise((resolve, reject) => {
      const onEnd = () => reject(new Error("the object was reset"));
      if (this.durableObject.isDown) return onEnd();
      this.#answer(request, timeoutMs, onEnd).then(resolve, (error: unknown) => {
        if (!(error instanceof RaftLiteError)) return monitor.failed(this.durableObject.id, error);
        counts.add(error.code);
        resolve(errorAnswer(error));
      });
    });
  }

  async #answer(request: AskedOfMember, timeoutMs: number, onEnd: () => void): Promise<MemberAnswer> {
    const { counts, faultsHaveEnded } = this.#cluster;
    if (!faultsHaveEnded && this.#random.chance(shareOfRefusals))
      throw new RaftLiteError("unknown-command", "this member runs an older program", { status: 400 });
    let instance: Promise<Instance> | undefined;
    const open = () => (instance ??= this.#open(onEnd));
    const member: BootstrappingMember = {
      isBlank: this.#isBlank(this.durableObject),
      bootstrap: async () => void (await open()),
      askOthers: () => this.#askOthers(),
      node: async () => this.#checked((await open()).node),
    };
    if ("command" in request) return await executeCall(member, request, timeoutMs);
    if (await isGroupEmpty(member, this.#host)) {
      counts.add("reads of blank members");
      return { value: "" };
    }
    const { node, stateMachine } = await open();
    await node.read({ timeoutMs, forward: true });
    return { value: this.#registers.read(stateMachine)[request.key] ?? "" };
  }

  #isBlank({ id, process }: SimulatedDurableObject): boolean {
    return process === null && this.#cluster.monitor.logs.of(id).durable.clusterId === null;
  }

  /** Starts an instance if there is none. A Durable Object creates its tables at its first start. */
  #open(onEnd: () => void): Promise<Instance> {
    return new Promise((resolve) => {
      this.durableObject.reach(() => {
        const { process } = this.durableObject;
        if (process === null) return onEnd();
        process.onEnd.add(onEnd);
        process.deliver(() => resolve({ node: process.node!, stateMachine: process.stateMachine }));
      });
    });
  }

  /**
   * Wraps `node.execute` with a check for idempotency: every attempt with the same idempotency key, even a late attempt, must
   * return the result of a single execution.
   */
  #checked(node: RaftNode): Pick<RaftNode, "execute"> {
    return {
      execute: async (schema, bytes, options) => {
        const outcome = await node.execute(schema, bytes, options);
        this.#cluster.monitor.effects.answered(originOfCall(options.call!), outcome.index, outcome.result);
        return outcome;
      },
    };
  }

  #askOthers(): Promise<boolean | null>[] {
    const { machines, network, scheduler } = this.#cluster;
    const { id } = this.durableObject;
    const travel = () =>
      new Promise<void>((resolve) =>
        scheduler.after(this.#random.between(0.5, network.profile.maxDelayMs), resolve),
      );
    return (machines as SimulatedDurableObject[])
      .filter((other) => other !== this.durableObject)
      .map(async (other) => {
        await travel();
        const answer = other.isDown || network.isCut(id, other.id) ? null : this.#isBlank(other);
        await travel();
        return answer;
      });
  }
}

interface Instance {
  readonly node: RaftNode;
  readonly stateMachine: StateMachine;
}
