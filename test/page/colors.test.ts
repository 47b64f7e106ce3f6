import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { timelinePicture } from "../../cli/lab/report/pictures.ts";
import { BASE_STYLE } from "../../cli/lab/report/style.ts";

const STYLE = readFileSync(new URL("../../page/styles/base.css", import.meta.url), "utf8");

/** Returns the values of the matching CSS variables: first those of the light theme, then those of the dark one. */
function colors(name: string): string[] {
  return STYLE.match(new RegExp(`(?<=--${name}: )#[\\da-f]{6}`, "g"))!;
}

function kindOf(color: string): "red" | "amber" | "green" | "other" {
  const channel = (at: number) => Number.parseInt(color.slice(at, at + 2), 16) / 255;
  const [red, green, blue] = [channel(1), channel(3), channel(5)];
  if (green > Math.max(red, blue)) return "green";
  const chroma = red - Math.min(green, blue);
  if (red < Math.max(green, blue) || chroma < 0.3) return "other";
  const hue = (60 * (green - blue)) / chroma;
  return hue < 20 ? "red" : "amber";
}

test("in both themes, health is green, amber or red, and nothing else has these colors", () => {
  expect(colors("healthy-line").map(kindOf)).toEqual(["green", "green"]);
  expect(colors("(?:accent|mark)").map(kindOf)).toEqual(Array(4).fill("other"));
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

test("the lab's pages have the web UI's colors", () => {
  const tokens = BASE_STYLE.match(/--[\w-]+: #\w+;/g)!;
  expect(tokens.length).toBeGreaterThan(5);
  for (const token of tokens) expect(STYLE.split(":root.dark")[0]).toContain(token);
});
