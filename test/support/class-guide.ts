import { readFileSync } from "node:fs";

const guide = readFileSync(new URL("../../docs/start/class.md", import.meta.url), "utf8");

/** The first command of the guide for a class, and the script that it runs. */
export const CLASS_TEMPLATE: string = /--cmd "(.*)"/.exec(guide)![1]!;
export const START_SCRIPT_PATH: string = CLASS_TEMPLATE.split(" ")[1]!;
export const START_SCRIPT: string = readFileSync(
  new URL(`../../${START_SCRIPT_PATH}`, import.meta.url),
  "utf8",
);
