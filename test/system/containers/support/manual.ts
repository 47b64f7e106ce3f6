import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CHECKOUT } from "../../../support/process/sandbox.ts";

/** The commands under a heading of the manual's page on containers. */
export function procedure(platform: "Compose" | "Kubernetes", heading: string): string {
  const page = readFileSync(join(CHECKOUT, "docs/operating/containers.md"), "utf8");
  const section = page.split(`\n## ${platform}\n`)[1]?.split(`\n### ${heading}\n`)[1]?.split("\n##")[0];
  const block = /```sh\n(.*?)```/s.exec(section ?? "")?.[1];
  if (block === undefined) throw new Error(`containers.md has no commands under ${platform}, ${heading}`);
  return block;
}
