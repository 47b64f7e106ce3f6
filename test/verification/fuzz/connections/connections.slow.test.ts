import { expect } from "vitest";
import { testSeed } from "../../../../scripts/test-seed.ts";
import { test } from "../../../support/process/sandbox-test.ts";
import { fuzzConnections, SETUPS } from "./fuzz-connections.ts";

const COUNT = Number(process.env.FUZZ_CONNECTIONS ?? 1000);

test.for(SETUPS)(
  "odd connections neither end nor stall a node, and each response belongs to its request: %s",
  { timeout: 300 * COUNT },
  async (setup, { sandbox }) => {
    const { problem, statuses } = await fuzzConnections(sandbox, setup, testSeed(), COUNT);
    expect(problem).toBeNull();
    expect([...statuses]).toEqual(expect.arrayContaining([101, 200, setup === "open" ? 404 : 401]));
  },
);
