import { runDeterministically } from "../../shared/programs/deterministic-run.ts";
import type { Clock } from "../../shared/replica/ports.ts";
import type { Random } from "../random.ts";

/** Calls `work` with `Date`, `Math.random` and the random functions of `crypto` replaced by a simulated machine's versions. */
export type MachineGlobals = <Result>(work: () => Result) => Result;

/** Creates a machine's globals. Each call gets different random numbers, as on a real machine, but the seed determines them. */
export function machineGlobals(clock: Pick<Clock, "wallTime">, random: Random): MachineGlobals {
  return (work) => {
    const data = { time: clock.wallTime(), origin: null, schema: 0, bytes: new Uint8Array(0) };
    const entry = { index: random.uint32(), term: 0, kind: "command", size: 0, ordinal: 0, data } as const;
    return runDeterministically(entry, work);
  };
}
