import { describe, expect, test } from "vitest";
import { costLines, costSoFar, estimateCost, PRICES_OF } from "../../../../cli/ec2/aws/prices.ts";

const usual = { nodes: 3, instanceType: "t3.small", dataGb: 10, isPrivate: false };

describe("what a cluster costs", () => {
  test("the cost estimate is the sum of instances, volumes and addresses", () => {
    const estimate = estimateCost(usual);
    expect(estimate.items.map(({ what, usdPerMonth }) => [what, usdPerMonth?.toFixed(3)])).toEqual([
      ["3 × t3.small", "45.552"],
      ["54 GB of gp3 volumes", "4.320"],
      ["3 public IPv4 addresses", "10.950"],
    ]);
    expect(estimate.usdPerMonth).toBeCloseTo(60.822, 6);
    expect(estimate.usdPerHour).toBeCloseTo(60.822 / 730, 9);
    expect(estimate.unknown).toEqual([]);
  });

  test.each([
    [{ ...usual, isPrivate: true }, 49.872],
    [{ ...usual, nodes: 5 }, 101.37],
    [{ ...usual, instanceType: "t4g.small" }, 52.062],
    [{ ...usual, dataGb: 100 }, 82.422],
  ])("the monthly cost estimate is correct for %j", (billed, usdPerMonth) => {
    expect(estimateCost(billed).usdPerMonth).toBeCloseTo(usdPerMonth, 6);
  });

  test("the cost estimate omits and flags items with an unknown price", () => {
    const estimate = estimateCost({ ...usual, instanceType: "x9.mega" });
    expect(estimate.usdPerMonth).toBeCloseTo(15.27, 6);
    expect(estimate.unknown).toEqual(["3 × x9.mega"]);
    expect(costLines(estimate, "us-east-1").slice(0, 4)).toEqual([
      "3 × x9.mega              price unknown",
      "54 GB of gp3 volumes             $4.32",
      "3 public IPv4 addresses         $10.95",
      "subtotal                        $15.27 a month, $0.021 an hour",
    ]);
  });

  test.each(["toString", "t3.constructor", "__proto__.small", "t3", "", "t3.small.large", "t3."])(
    "the cost estimate has no price for the instance type %j",
    (type) => {
      const { items } = estimateCost({ nodes: 1, instanceType: type, dataGb: 1, isPrivate: true });
      expect(items[0]?.usdPerMonth).toBe(null);
    },
  );

  test("the printed estimate states the price list's region and date, and what it excludes", () => {
    expect(costLines(estimateCost(usual), "us-east-1")).toEqual([
      "3 × t3.small             $45.55",
      "54 GB of gp3 volumes      $4.32",
      "3 public IPv4 addresses  $10.95",
      "total                    $60.82 a month, $0.083 an hour",
      `Estimated from on-demand prices in us-east-1, ${PRICES_OF}.`,
      "Traffic between zones and out of the region is extra.",
    ]);
    expect(costLines(estimateCost(usual), "eu-central-1").at(-2)).toBe(
      `Estimated from on-demand prices in us-east-1, ${PRICES_OF}; prices in eu-central-1 may differ.`,
    );
    expect(costLines(estimateCost({ ...usual, nodes: 1 }), "us-east-1")[2]).toMatch(
      /^1 public IPv4 address /,
    );
  });
});

describe("what a node has cost so far", () => {
  const node = { ...usual, nodes: 1 };
  const since = "2026-03-01T00:00:00Z";
  const hour = 0.0208 + (18 * 0.08) / 730 + 0.005;

  test.each([
    ["2026-03-01T01:00:00Z", hour],
    ["2026-03-02T00:00:00Z", 24 * hour],
    // A minute is the least that is billed; a clock behind AWS's must not give a negative amount.
    ["2026-03-01T00:00:10Z", hour / 60],
    ["2026-02-28T23:00:00Z", hour / 60],
  ])("a node's cost since its launch is computed correctly at the time %s", (now, usd) => {
    expect(costSoFar(node, since, Date.parse(now))).toBeCloseTo(usd, 9);
  });

  test("the accrued cost is null for an unknown instance type or start time", () => {
    expect(costSoFar({ ...node, instanceType: "x9.mega" }, since, Date.now())).toBe(null);
    expect(costSoFar(node, "-", Date.now())).toBe(null);
  });
});
