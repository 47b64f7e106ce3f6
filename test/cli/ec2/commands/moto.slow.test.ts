import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Moto, whyNoMoto } from "../support/moto.ts";
import { contents, WHOLE } from "../support/moto-contents.ts";

const WHY_NOT = whyNoMoto();
if (WHY_NOT !== null) console.warn(`not tested against an emulator of AWS: ${WHY_NOT}`);

/** The number of AWS requests between two kill points. crashes.sweep.test.ts covers a kill at every request. */
const STRIDE = 8;
const LIMIT_MS = 280_000;

describe.skipIf(WHY_NOT !== null)(
  "`ec2` commands that are killed at an AWS request, against the moto emulator",
  () => {
    let moto: Moto;
    beforeAll(async () => {
      moto = await Moto.start();
    });
    afterAll(() => moto.stop());

    /** Reruns the command and kills it at a later request each time, until it completes. Returns the number of kills. */
    async function killAndRepeat(...words: string[]): Promise<number> {
      for (let kills = 0; ; kills++) {
        const ending = await moto.runKilledAt(
          3 + kills * STRIDE,
          kills % 2 === 0 ? "after" : "before",
          ...words,
        );
        if (ending !== "killed") {
          expect(ending).toBe(0);
          return kills;
        }
      }
    }

    test("`ec2 up`, `replace` and `destroy` reach the expected state when killed and rerun", {
      timeout: LIMIT_MS,
    }, async () => {
      const up = ["up", "--yes", "--wait", "0", "--client-cidr", "198.51.100.7/32"];
      expect(await killAndRepeat(...up)).toBeGreaterThan(2);
      const again = await moto.run(...up);
      expect(again.transcript()).toContain("nothing to do");
      expect(again.ending?.code).toBe(0);
      const whole = await contents(moto.env.AWS_ENDPOINT_URL!);
      expect(whole).toEqual(WHOLE);
      expect(await killAndRepeat("replace", "B", "--yes", "--wait", "0")).toBeGreaterThan(1);
      expect(await contents(moto.env.AWS_ENDPOINT_URL!)).toEqual(WHOLE);
      await killAndRepeat("destroy", "--yes");
      const kept = await contents(moto.env.AWS_ENDPOINT_URL!);
      expect(kept).toEqual([
        "parameter /raft-lite/raft-lite/tokens: SecureString",
        ...["A", "B", "C"].map((id) => `volume of ${id}: available`),
      ]);
      await killAndRepeat("destroy", "--yes", "--delete-data");
      expect(await contents(moto.env.AWS_ENDPOINT_URL!)).toEqual([]);
      const last = await moto.run("destroy", "--yes", "--delete-data");
      expect(last.stdout).toContain("nothing to do");
    });
  },
);
