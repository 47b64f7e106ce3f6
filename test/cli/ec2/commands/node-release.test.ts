import { describe, expect, test } from "vitest";
import { runUnchanged } from "../support/changes.ts";
import type { Deployment } from "../support/deployment.ts";
import { bundleOf } from "../support/deployment.ts";
import { MIRRORED_NODE } from "../support/node-mirror.ts";
import { onCloud, running } from "../support/on-cloud.ts";

/** Which Node the instances get, and when the commands download one. */

const NEWER = "26.16.0";
const tarball = (version: string, architecture: string) =>
  `/v${version}/node-v${version}-linux-${architecture}.tar.gz`;
const objects = (d: Deployment) => [...d.cloud.s3.buckets.values()][0]!.objects;
const recorded = (d: Deployment) =>
  JSON.parse(d.cloud.ssm.parameters.get("/raft-lite/raft-lite/cluster")!.value);

async function expectDone(d: Deployment, line: string): Promise<string> {
  const { code, error, stdout } = await d.type(line);
  expect([code, error], line).toEqual([0, null]);
  return stdout;
}

function expectNode(d: Deployment, version: string): void {
  const versions = d.nodes.nodes().map(({ instance }) => d.nodes.installed.get(instance.id)?.node);
  expect(new Set(versions)).toEqual(new Set([version]));
  expect(recorded(d).bundle.node.version).toBe(version);
}

function loseTarballs(d: Deployment): void {
  for (const key of objects(d).keys()) if (key.includes("node-v")) objects(d).delete(key);
}

test("the first `up` puts the latest Node 26 for both architectures among the bundles, and records it", async () => {
  const d = await running();
  expectNode(d, MIRRORED_NODE);
  const { sha256, node } = recorded(d).bundle;
  expect(new Set(objects(d).keys())).toEqual(
    new Set([
      `bundles/${sha256}.tar.gz`,
      `bundles/${node.sha256.x64}.node-v${MIRRORED_NODE}-linux-x64.tar.gz`,
      `bundles/${node.sha256.arm64}.node-v${MIRRORED_NODE}-linux-arm64.tar.gz`,
    ]),
  );
});

test("a repeated `up` and `replace` install the recorded Node, and do not contact the mirror", async () => {
  const d = await running();
  d.mirror.publish(NEWER);
  d.mirror.requests.length = 0;
  expect(await expectDone(d, "up")).toMatch(/^(?!.*note:).*nothing to do/s);
  for (const line of ["replace B", "replace C --instance-type t4g.small", "up --nodes 5"])
    await expectDone(d, line);
  expectNode(d, MIRRORED_NODE);
  expect(d.mirror.requests).toEqual([]);
});

test("`update` acts if only Node is newer, and a rollback returns to the earlier Node without the mirror", async () => {
  const d = await running();
  expect(await expectDone(d, "update")).toContain("nothing to do");
  d.mirror.publish(NEWER);
  expect(await expectDone(d, "update")).toMatch(/The nodes now run \S+ \(\w+, Node 26\.16\.0\)/);
  expect(d.nodes.installs).toEqual(["B", "C", "A"]);
  expectNode(d, NEWER);
  d.mirror.requests.length = 0;
  await expectDone(d, "update --rollback");
  await expectDone(d, "replace B");
  expectNode(d, MIRRORED_NODE);
  expect(d.mirror.requests).toEqual([]);
});

test("`update` keeps the recorded Node if the mirror lags, and does not download it again", async () => {
  const d = await running();
  d.mirror.files.set("/index.json", '[{"version":"v26.9.0"}]');
  d.mirror.requests.length = 0;
  d.bundle = bundleOf("second");
  await expectDone(d, "update");
  expectNode(d, MIRRORED_NODE);
  expect(d.mirror.requests).toEqual(["/index.json"]);
});

test("a dry run shows the Node, and downloads no tarball", async () => {
  const d = onCloud();
  expect((await runUnchanged(d, "up --dry-run")).stdout).toContain(`+ Node ${MIRRORED_NODE} for arm64`);
  expect(d.mirror.requests).toEqual(["/index.json", `/v${MIRRORED_NODE}/SHASUMS256.txt`]);
});

test("a first `up` that stopped before its uploads resumes with the Node that it recorded", async () => {
  const d = onCloud();
  d.cloud.misbehaviour.denied.add("s3:PutObject");
  expect((await d.up()).error).not.toBeNull();
  d.cloud.misbehaviour.denied.clear();
  d.mirror.publish(NEWER);
  await expectDone(d, "up");
  expectNode(d, MIRRORED_NODE);
});

describe.for<[string, string, string | null, string]>([
  ["no index", "/index.json", null, "/index.json failed: HTTP 404"],
  ["a page instead of the index", "/index.json", "<html>", "lists no Node 26"],
  ["only releases that are too old", "/index.json", '[{"version":"v26.5.1"}]', "lists no Node 26"],
  [
    "no checksum of a tarball",
    `/v${NEWER}/SHASUMS256.txt`,
    "",
    "does not list node-v26.16.0-linux-x64.tar.gz",
  ],
  ["no tarball", tarball(NEWER, "arm64"), null, "linux-arm64.tar.gz failed: HTTP 404"],
  ["a wrong checksum", tarball(NEWER, "arm64"), "other", "linux-arm64.tar.gz does not have the checksum"],
])("a mirror with %s", ([, path, content, reason]) => {
  test.for(["up", "update"])("makes `%s` fail before it changes anything", async (line) => {
    const d = line === "up" ? onCloud() : await running();
    d.mirror.publish(NEWER);
    if (content === null) d.mirror.files.delete(path);
    else d.mirror.files.set(path, content);
    const { error } = await runUnchanged(d, line);
    expect(error).toMatchObject({ code: "node-download-failed", message: expect.stringContaining(reason) });
  });
});

describe("if the bucket has lost the recorded Node", () => {
  test("`replace` restores it, and not a newer one", async () => {
    const d = await running();
    loseTarballs(d);
    d.mirror.publish(NEWER);
    await expectDone(d, "replace B");
    expectNode(d, MIRRORED_NODE);
  });

  test("`replace` keeps the old instance if the download fails", async () => {
    const d = await running();
    loseTarballs(d);
    d.mirror.files.clear();
    expect((await runUnchanged(d, "replace B")).error).toMatchObject({ code: "node-download-failed" });
  });
});

test("`replace` keeps the old instance if the bucket has lost a bundle of another version", async () => {
  const d = await running();
  objects(d).clear();
  d.bundle = bundleOf("second");
  expect((await runUnchanged(d, "replace B")).error).toMatchObject({ code: "bundle-missing" });
});
