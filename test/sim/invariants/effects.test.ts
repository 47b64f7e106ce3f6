import { describe, expect, test } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import { refusal } from "../../../shared/protocol/refusal.ts";
import { EffectInvariants } from "../../../sim/invariants/effects.ts";
import type { InvariantName } from "../../../sim/invariants/violation.ts";
import { command } from "../support.ts";

/** Tests the invariants that compare the commands applied by replicas with the responses sent to clients. */

function watch(tell: (effects: EffectInvariants) => void): InvariantName | undefined {
  let found: InvariantName | undefined;
  const effects = new EffectInvariants((invariant) => {
    found ??= invariant;
  });
  effects.started("A", 0);
  effects.started("B", 0);
  tell(effects);
  return found;
}

/** Reports that node `id` applied `entry`, and that the entry is committed. */
function apply(effects: EffectInvariants, id: string, entry: ReturnType<typeof command>, result: unknown) {
  effects.applied(id, entry, result, entry.index, entry.term);
}

describe("replicas", () => {
  test("replicas that apply the same commands with the same results violate no invariant", () => {
    const found = watch((effects) => {
      for (const id of ["A", "B"]) {
        apply(effects, id, command(2, "SET x=1"), "OK");
        apply(effects, id, command(4, "SET x=2"), "OK");
        effects.dumped(id, 4, "x=2");
      }
      // After a restart, a node reapplies the entries whose effects it had not stored.
      effects.started("A", 2);
      apply(effects, "A", command(4, "SET x=2"), "OK");
    });
    expect(found).toBeUndefined();
  });

  test.each<[string, (effects: EffectInvariants) => void]>([
    ["different commands at one index", (effects) => apply(effects, "B", command(1, "SET x=2"), "OK")],
    ["one command at different indexes", (effects) => apply(effects, "B", command(2, "SET x=1"), "OK")],
    ["one command with different results", (effects) => apply(effects, "B", command(1, "SET x=1"), "no")],
    [
      "the same command but end in different states",
      (effects) => {
        apply(effects, "B", command(1, "SET x=1"), "OK");
        effects.dumped("A", 1, "x=1");
        effects.dumped("B", 1, "x=2");
      },
    ],
  ])("`state-machine-safety` fires when replicas apply %s", (_, differ) => {
    const found = watch((effects) => {
      apply(effects, "A", command(1, "SET x=1"), "OK");
      differ(effects);
    });
    expect(found).toBe("state-machine-safety");
  });

  test.each([
    [false, "state-machine-safety"],
    [true, undefined],
  ])(
    "a replica that returns `result-lost` violates safety unless the state was converted to `defineObject` (%s)",
    (isConverted, violation) => {
      const found = watch((effects) => {
        apply(effects, "A", command(1, "SET x=1"), "OK");
        effects.isConverted = isConverted;
        apply(effects, "B", command(1, "SET x=1"), refusal(new RaftLiteError("result-lost", "not known")));
      });
      expect(found).toBe(violation);
    },
  );

  test("`monotonic-applied` fires when an entry is applied twice without a restart", () => {
    const found = watch((effects) => {
      apply(effects, "A", command(2, "SET x=1"), "OK");
      apply(effects, "A", command(2, "SET x=1"), "OK");
    });
    expect(found).toBe("monotonic-applied");
  });

  test.each([
    [1, 1],
    [2, 2],
  ])(
    "`applied-follows-commit` fires for an uncommitted entry (commit index %i, committed term %i)",
    (commit, committedTerm) => {
      const found = watch((effects) => {
        effects.applied("A", command(2, "SET x=1"), "OK", commit, committedTerm);
      });
      expect(found).toBe("applied-follows-commit");
    },
  );
});

describe("clients", () => {
  const origin = { node: "A", boot: 1, sequence: 7 };

  test("`at-most-once` fires when a command takes effect at two indexes", () => {
    const found = watch((effects) => {
      apply(effects, "A", command(1, "SET x=1", origin), "OK");
      apply(effects, "A", command(5, "SET x=1", origin), "OK");
    });
    expect(found).toBe("at-most-once");
  });

  test('`none-means-none` fires when a command takes effect after its client got the outcome "none"', () => {
    const found = watch((effects) => {
      effects.refused(origin);
      apply(effects, "B", command(1, "SET x=1", origin), "OK");
    });
    expect(found).toBe("none-means-none");
  });

  test('`none-means-none` fires when a client gets the outcome "none" for a command that took effect', () => {
    const found = watch((effects) => {
      apply(effects, "B", command(1, "SET x=1", origin), "OK");
      effects.refused(origin);
    });
    expect(found).toBe("none-means-none");
  });

  test.each<[string, number, unknown]>([
    ["of an effect at another index", 2, "OK"],
    ["of another result", 1, "no"],
  ])("`acknowledged-took-effect` fires when a client is told %s", (_, index, result) => {
    const found = watch((effects) => {
      apply(effects, "B", command(1, "SET x=1", origin), "OK");
      effects.answered(origin, index, result);
    });
    expect(found).toBe("acknowledged-took-effect");
  });

  test("`acknowledged-took-effect` fires when an acknowledged command was never applied", () => {
    expect(watch((effects) => effects.answered(origin, 1, "OK"))).toBe("acknowledged-took-effect");
  });
});
