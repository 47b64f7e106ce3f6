import { expect, onTestFinished, test, vi } from "vitest";
import { NodeSite } from "../../../../cli/ec2/context/node-site.ts";
import { realTools } from "../../../../cli/ec2/context/tools.ts";
import { MIRRORED_NODE, NodeMirror } from "../support/node-mirror.ts";

test("the commands download from the site that NODEJS_ORG_MIRROR names", { tags: "long" }, async () => {
  const server = await new NodeMirror().listen();
  onTestFinished(() => void server.close());
  vi.stubEnv("NODEJS_ORG_MIRROR", `${server.url}/`);
  const { nodeSite } = realTools(AbortSignal.abort());
  const bytes = await nodeSite.download(await nodeSite.latest(), "arm64");
  expect(Buffer.from(bytes).toString()).toBe(`node-v${MIRRORED_NODE}-linux-arm64.tar.gz`);
});

test.for([
  [undefined, "https://nodejs.org/dist/index.json"],
  ["", "https://nodejs.org/dist/index.json"],
  ["https://mirror.example/node/", "https://mirror.example/node/index.json"],
] as const)("with the mirror %j, a failure names %s and its cause", async ([mirror, url]) => {
  const offline = () => Promise.reject(new TypeError("fetch failed", { cause: new Error("no route") }));
  await expect(new NodeSite(mirror, offline).latest()).rejects.toThrow(`request to ${url} failed: no route`);
});

test.for([
  "mirror.example",
  "file:///node",
  "https://user:hunter2@mirror.example",
  "https://mirror.example/?a",
])("the mirror %s is refused before any request, and not shown", async (mirror) => {
  const send = vi.fn();
  await expect(new NodeSite(mirror, send).latest()).rejects.toMatchObject({
    code: "wrong-usage",
    message: expect.stringMatching(/^NODEJS_ORG_MIRROR must be (?!.*(hunter2|mirror\.example))/),
  });
  expect(send).not.toHaveBeenCalled();
});
