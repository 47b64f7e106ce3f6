import { MEMBER_IDS } from "../../../shared/groups/defaults.ts";
import type { NodeOptions } from "../../../shared/membership/node-options.ts";
import type { CommandOutcome } from "../../../shared/replica/requests.ts";
import type { Command } from "../../../shared/replica/state-machine/command.ts";
import type { StateMachine } from "../../../shared/replica/state-machine/state-machine.ts";
import type { IdempotencyKey } from "../../../shared/storage/entry.ts";
import { bootstrapConfiguration } from "../../../sim/groups/bootstrap.ts";
import type { Registers } from "../../../sim/groups/registers.ts";
import type { Machine } from "./machine.ts";
import { addressOf } from "./machine.ts";
import { rest } from "./objects.ts";
import { Waiting } from "./waiting.ts";
import { World } from "./world.ts";

/** A simulated group of three members, whose state machine holds named string values (registers). */
export class Group extends World {
  readonly A: Machine = this.machine("A");
  readonly B: Machine = this.machine("B");
  readonly C: Machine = this.machine("C");
  readonly registers: Registers;
  readonly #stateMachines = new Map<Machine, StateMachine>();
  #calls = 0;

  private constructor(registers: Registers) {
    super(MEMBER_IDS, { limits: { quiesceAfterMs: 150 } });
    this.registers = registers;
  }

  /** Starts a group whose members have written only their first entry. */
  static async start(registers: Registers, options: Partial<NodeOptions> = {}): Promise<Group> {
    const group = new Group(registers);
    for (const machine of group.machines) {
      machine.listsIds = true;
      machine.disk = { used: 0, quota: 1e9, free: 1e9 };
      machine.program = group.programOf(machine);
      machine.options = {
        start: { type: "group", configuration: bootstrapConfiguration(addressOf) },
        isDurableObject: () => true,
        electionPriority: machine.id === "A" ? "normal" : "low",
        flushAfterMs: 30_000,
        keptResultBytes: 256 << 10,
        ...options,
      };
      await machine.start();
    }
    return group;
  }

  programOf(machine: Machine): () => StateMachine {
    return () => this.#stateMachines.set(machine, this.registers.create()).get(machine)!;
  }

  stateMachineOf(machine: Machine): StateMachine {
    return this.#stateMachines.get(machine)!;
  }

  /** Returns the register values that the member has applied. */
  stateOf(machine: Machine): Record<string, string> {
    return this.registers.read(this.stateMachineOf(machine));
  }

  newCall(forMs = 600_000): IdempotencyKey {
    return { id: `call-${++this.#calls}`, until: Math.floor(1_700_000_000_000 + this.now + forMs) };
  }

  send(
    { schema, bytes }: Command,
    at: Machine = this.A,
    call: IdempotencyKey = this.newCall(),
  ): Waiting<CommandOutcome> {
    return new Waiting(at.node.execute(schema, bytes, { timeoutMs: 5000, forward: true, call }));
  }

  execute(command: Command, at?: Machine, call?: IdempotencyKey): Promise<CommandOutcome> {
    return this.answer(this.send(command, at, call));
  }

  /** Writes a register, and resolves with its previous value. */
  async swap(key: string, value: string, at?: Machine, call?: IdempotencyKey): Promise<string> {
    return this.registers.before((await this.execute(this.registers.swap(key, value), at, call)).result);
  }

  /** Waits until all running members have applied every entry and are quiesced. */
  async settle(): Promise<void> {
    for (const machine of this.machines) if (machine.isUp) await this.answer(machine.read());
    await rest(this);
  }

  /** Crashes and restarts the members, which lose their memory and their unsynced writes. */
  async restart(machines: readonly Machine[] = this.machines): Promise<void> {
    for (const machine of machines) {
      machine.crash();
      await machine.start();
    }
  }
}

/** Returns how many entries in the member's stored log have the given idempotency key. */
export function entriesOf({ rows }: Machine, { id }: IdempotencyKey): number {
  return rows.filter((row) => row.includes(`"#${id}"`)).length;
}
