import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { timelinePicture } from "../../cli/lab/report/pictures.ts";

const STYLE = readFileSync(new URL("../../page/styles/base.css", import.meta.url), "utf8");

/** Returns the values of the matching CSS variables: first those of the light theme, then those of the dark one. */
function colors(name: string): string[] {
  return STYLE.match(new RegExp(`(?<=--${name}: )#[\\da-f]{6}`, "g"))!;
}

function kindOf(color: string): "red" | "amber" | "other" {
  const channel = (at: number) => Number.parseInt(color.slice(at, at + 2), 16) / 255;
  const [red, green, blue] = [channel(1), channel(3), channel(5)];
  const chroma = red - Math.min(green, blue);
  if (red < Math.max(green, blue) || chroma < 0.3) return "other";
  const hue = (60 * (green - blue)) / chroma;
  return hue < 20 ? "red" : "amber";
}

test("in both themes, alarms are red, warnings are amber, and no term has either color", () => {
  expect(colors("alarm").map(kindOf)).toEqual(["red", "red"]);
  expect(colors("warning").map(kindOf)).toEqual(["amber", "amber"]);
  expect(colors("term-\\d").map(kindOf)).toEqual(Array(16).fill("other"));
});

test("a term has the same color in the lab's report as on the page", () => {
  for (let term = 1; term <= 8; term++) {
    const picture = timelinePicture([{ id: "A", atMs: 0, state: "Leader", term, isCutOff: false }], 0, 100);
    expect(picture).toContain(`fill="${colors(`term-${term}`)[0]}"`);
  }
});
