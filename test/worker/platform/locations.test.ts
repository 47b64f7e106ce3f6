import { describe, expect, it, vi } from "vitest";
import { readConfig } from "../../../worker/config/config.ts";
import type { GroupPlace } from "../../../worker/groups/places.ts";
import { LOCATIONS, locationWarning } from "../../../worker/platform/locations.ts";
import type { StageOptions } from "../support/stage.ts";
import { Stage } from "../support/stage.ts";

/** Returns the Worker's location hints and warnings for these options, without creating a Durable Object. */
async function placed(options: StageOptions<never>) {
  const warn = vi.spyOn(console, "warn").mockClear();
  const stage = new Stage(options);
  stage.intercept = async () => new Response("");
  for (const id of "ABC") await stage.ask(`/g/room/${id}/status`);
  return {
    hints: stage.calls.map(({ locationHint }) => locationHint).join(),
    warnings: warn.mock.calls.flat(),
  };
}

describe("members without a hint", () => {
  it.each([
    ["A=weur", "weur,wnam,enam"],
    ["A=wnam", "wnam,enam,weur"],
    ["B=enam,C=wnam", "weur,enam,wnam"],
  ])(
    "group members without a location hint get unused regions (RAFT_LOCATIONS=%s)",
    async (RAFT_LOCATIONS, hints) => {
      expect(await placed({ settings: { RAFT_LOCATIONS } })).toEqual({ hints, warnings: [] });
    },
  );

  it("cluster members without a location hint get unused regions, unless no member has a hint", () => {
    const RAFT_NODES = "A=do,B=do,C=do,D=do";
    for (const hint of LOCATIONS) {
      const { nodes } = readConfig({ RAFT_NODES, RAFT_LOCATIONS: `B=${hint}` });
      expect(nodes.map(({ location }) => location)).not.toContain(null);
      expect(locationWarning(nodes) ?? "").not.toMatch(/both|share/);
    }
    expect(readConfig({}).nodes.map(({ location }) => location)).toEqual([null, null, null]);
  });
});

describe("warnings about locations", () => {
  it.each([
    ["A=weur,B=weur", /RAFT_LOCATIONS: A and B are both in weur/],
    ["C=afr", /RAFT_LOCATIONS: the platform does not create objects in afr/],
  ])("RAFT_LOCATIONS=%s logs one warning", async (RAFT_LOCATIONS, warning) => {
    expect((await placed({ settings: { RAFT_LOCATIONS } })).warnings).toEqual([
      expect.stringMatching(warning),
    ]);
  });

  it.each<[GroupPlace, RegExp]>([
    [
      { locations: ["sam", "enam", "weur"] },
      /not create objects in sam.*A in sam and B in enam may share a region/,
    ],
    [{ locations: ["apac", "oc", "apac-ne"] }, /A in apac and C in apac-ne may share a region/],
    [{ locations: ["weur", "eeur", "weur"], jurisdiction: "eu" }, /A and C are both in weur/],
    [{ locations: ["weur", "eeur", "enam"], jurisdiction: "eu" }, /enam of C is outside the jurisdiction eu/],
  ])(
    "if the `place` callback returns %j, one warning is logged and that placement is still used",
    async (place, warning) => {
      expect(await placed({ place: () => place })).toEqual({
        hints: place.locations.join(),
        warnings: [expect.stringMatching(warning)],
      });
    },
  );
});
