import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { OLDEST_NODE } from "../../ec2-node/node-version.ts";
import { RELEASE } from "../../shared/release.ts";

const read = (file: string) => readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");

test.each(["package.json", "package-lock.json"])("%s has the current release's version number", (file) => {
  expect(JSON.parse(read(file)).version).toBe(RELEASE);
});

test("the library and the EC2 bundle require the Node that package.json does", () => {
  expect(JSON.parse(read("package.json")).engines.node).toBe(`>=${OLDEST_NODE}`);
});

test.each(["examples/seats/package.json", "docs/start/install.md"])(
  "%s refers to the current release's tarball",
  (file) => {
    expect(new Set(read(file).match(/raft-lite-[\d.]+tgz/g))).toEqual(new Set([`raft-lite-${RELEASE}.tgz`]));
  },
);
