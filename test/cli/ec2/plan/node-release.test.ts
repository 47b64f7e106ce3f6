import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { withNode } from "../../../../cli/ec2/plan/node-release.ts";
import { bundleOf } from "../support/deployment.ts";

const NODE = { version: "26.15.1", sha256: { x64: "a".repeat(64), arm64: "b".repeat(64) } };

test("a bundle with its Node begins with the list of tarballs, by the machine names of `uname`", () => {
  const { bytes } = withNode(bundleOf("first"), NODE, "bucket");
  expect(gunzipSync(bytes).toString().replaceAll("\0", "")).toMatch(
    /^node-tarballs.*x86_64 a{64} s3:\/\/bucket\/bundles\/\S+-x64\.tar\.gz\naarch64 b{64} \S+-arm64\.tar\.gz\nthe bundle first$/,
  );
});

// Otherwise `update` from another machine would restart all nodes for nothing.
test("its hash is the same on every machine", () => {
  const bundle = { ...bundleOf("first"), bytes: Buffer.from("the bundle first") };
  expect(withNode(bundle, NODE, "bucket").sha256).toBe(
    "0f113e7c65d4cf2d1e3ed091691d0d9c8c50206b0460c3ebb975b2576503cca7",
  );
});
