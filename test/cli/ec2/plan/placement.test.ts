import { describe, expect, test } from "vitest";
import type { PlacementRequest } from "../../../../cli/ec2/plan/placement.ts";
import { placeNodes } from "../../../../cli/ec2/plan/placement.ts";

const subnets = (...zones: string[]) => zones.map((zone) => ({ zone, subnetId: `subnet-${zone}` }));

const request = (more: Partial<PlacementRequest>): PlacementRequest => ({
  nodes: 3,
  subnets: subnets("1a", "1b", "1c", "1d"),
  offered: new Set(["1a", "1b", "1c", "1d"]),
  instanceType: "t3.small",
  kept: new Map(),
  line: (words) => `raft-lite ec2 ${words}`,
  ...more,
});

const zonesOf = (more: Partial<PlacementRequest>): string =>
  placeNodes(request(more))
    .map(({ id, zone }) => `${id}:${zone}`)
    .join(" ");

describe("placing nodes in availability zones", () => {
  const cases: [string, Partial<PlacementRequest>, string][] = [
    ["three nodes in three zones", {}, "A:1a B:1b C:1c"],
    ["five nodes in four zones", { nodes: 5 }, "A:1a B:1b C:1c D:1d E:1a"],
    [
      "five nodes in three zones, at most two per zone",
      { nodes: 5, subnets: subnets("1a", "1b", "1c") },
      "A:1a B:1b C:1c D:1a E:1b",
    ],
    ["where the instance type is offered", { offered: new Set(["1a", "1c", "1d"]) }, "A:1a B:1c C:1d"],
    [
      "the same in any order in which AWS lists the subnets",
      { subnets: subnets("1d", "1c", "1b", "1a") },
      "A:1a B:1b C:1c",
    ],
    [
      "the zones of the existing data volumes",
      {
        kept: new Map([
          ["A", "1d"],
          ["C", "1a"],
        ] as const),
      },
      "A:1d B:1b C:1a",
    ],
  ];
  test.each(cases)("node placement picks the expected zones: %s", (_, more, expected) => {
    expect(zonesOf(more)).toBe(expected);
  });

  test("placement always picks the same subnet in a zone that has several", () => {
    const twice = [
      { zone: "1a", subnetId: "subnet-2" },
      { zone: "1a", subnetId: "subnet-1" },
      ...subnets("1b", "1c"),
    ];
    expect(placeNodes(request({ subnets: twice }))[0]).toEqual({
      id: "A",
      zone: "1a",
      subnetId: "subnet-1",
      privateAddress: null,
    });
  });
});

describe("impossible node placements", () => {
  const cases: [string, Partial<PlacementRequest>, RegExp][] = [
    [
      "in fewer than three zones",
      { subnets: subnets("1a", "1b") },
      /three zones are required.*in 1a, 1b: pass --subnets with subnets/,
    ],
    ["where there are no subnets", { subnets: [] }, /the subnets are in none/],
    [
      "where fewer than three zones offer the instance type",
      { offered: new Set(["1a", "1b"]) },
      /t3\.small is offered in only 1a, 1b of 1a, 1b, 1c, 1d, but three zones are required: choose another --instance-type/,
    ],
    ["where no zone offers the instance type", { offered: new Set() }, /t3\.small is offered in none of 1a/],
    [
      "where their data cannot be reached",
      { kept: new Map([["B", "1z"]] as const) },
      /the data volume of B is in 1z/,
    ],
    [
      "so that a majority is in one zone",
      {
        kept: new Map([
          ["A", "1a"],
          ["B", "1a"],
        ] as const),
      },
      /would put a majority of the nodes in 1a/,
    ],
  ];
  test.each(cases)("nodes cannot be placed %s", (_, more, expected) => {
    expect(() => placeNodes(request(more))).toThrow(expected);
  });
});
