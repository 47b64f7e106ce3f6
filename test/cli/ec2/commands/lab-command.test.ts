import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { checkReportDirectory } from "../../../../cli/lab/report/files.ts";
import { runUnchanged } from "../support/changes.ts";
import type { Deployment } from "../support/deployment.ts";
import { instanceOf, onCloud, running } from "../support/on-cloud.ts";

/** Runs of `ec2 lab` that end without a verdict. test/system/hosts/ec2-lab.test.ts runs it on real nodes. */

function emptyDirectory(): string {
  const out = mkdtempSync(join(tmpdir(), "raft-lite-report-"));
  onTestFinished(() => rmSync(out, { recursive: true }));
  return out;
}

test("a run without a verdict says that the earlier report is kept, if there is one", async () => {
  const [deployment, out] = [onCloud(), emptyDirectory()];
  expect((await deployment.ec2("lab", "--out", out)).stderr).toBe("");
  writeFileSync(join(out, "report.html"), "earlier");
  const { error, stdout, stderr } = await deployment.ec2("lab", "--out", out, "--json");
  expect(JSON.parse(stdout).error.message).toBe(error!.message);
  expect(stderr).toContain(`The earlier report is kept: ${join(out, "report.html")}\n`);
});

test("the check of --out changes no earlier report, and notices a directory in a file's place", () => {
  const out = emptyDirectory();
  writeFileSync(join(out, "report.html"), "earlier");
  checkReportDirectory(out);
  expect([readdirSync(out), readFileSync(join(out, "report.html"), "utf8")]).toEqual([
    ["report.html"],
    "earlier",
  ]);
  mkdirSync(join(out, "report.md"));
  expect(() => checkReportDirectory(out)).toThrow("use --out to choose another directory");
});

test("a blank --student is refused", async () => {
  const { error } = await onCloud().ec2("lab", "--out", emptyDirectory(), "--student", " ");
  expect(error!.message).toContain("--student is empty");
});

/**
 * Starts a cluster, and sends the lab's own requests to a server on loopback, where A leads and `GET /v1/kv/KEY` has the
 * status that `keyStatus` returns. A key that exists holds a user's value.
 */
async function withNodes(keyStatus = (_key: string) => 404): Promise<Deployment> {
  const d = await running();
  const log: object[] = [];
  const server = http.createServer(async (request, response) => {
    const [, address, route, , key] = request.url!.split("/");
    const send = (body: object, status = 200) => response.writeHead(status).end(JSON.stringify(body));
    if (route === "v1") return send([{ Value: btoa("mine"), Flags: 0 }], keyStatus(key!));
    if (route === "command") {
      const { cmd } = JSON.parse(String(Buffer.concat(await request.toArray())));
      return send({ ok: true, index: log.push({ term: 1, cmd }) - 1, term: 1, leader: "A" });
    }
    const state = address === leader ? "Leader" : "Follower";
    return send({ state, term: 1, commitIndex: log.length - 1, log, logStart: 0 });
  });
  const leader = d.cloud.ec2.interfaces.publicOf(instanceOf(d, "A").interfaceId)!.address;
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  vi.mocked(https.request).mockImplementation((url, options) => {
    const { hostname, pathname } = new URL(url);
    const { port } = server.address() as AddressInfo;
    return http.request(`http://127.0.0.1:${port}/${hostname}${pathname}`, options);
  });
  return d;
}

test("the lab writes and crashes nothing without a yes, and keeps an earlier report", async () => {
  const [d, out] = [await withNodes(), emptyDirectory()];
  writeFileSync(join(out, "report.html"), "earlier");
  d.answer = false;
  for (const flags of [[], ["--json"]])
    expect(await d.ec2("lab", "--out", out, ...flags)).toMatchObject({ code: 1 });
  d.answer = "no terminal";
  expect((await d.ec2("lab", "--out", out)).error?.message).toMatch(
    /^cannot prompt "Run the lab on raft-lite\?" .*pass --yes/,
  );
  // With --yes, the next obstacle is a report that cannot be written.
  const { error } = await d.ec2("lab", "--out", join(out, "report.html"), "--yes");
  expect(error).toMatchObject({ code: "report-unwritable" });
  expect(d.cloud.ssm.commands.sent.size).toBe(0);
  expect(vi.mocked(https.request).mock.calls.filter(([, { method }]) => method !== "GET")).toEqual([]);
  expect(readFileSync(join(out, "report.html"), "utf8")).toBe("earlier");
});

test("the lab avoids a user's keys, and stops if it cannot tell whether they exist", async () => {
  let status = 200;
  const d = await withNodes((key) => (key === "y" ? status : 404));
  d.answer = false;
  expect((await runUnchanged(d, "lab")).stdout).toMatch(/writes the keys x(\d+), y\1, z\1,/);
  status = 503;
  expect((await runUnchanged(d, "lab")).error).toMatchObject({ code: "read-failed" });
});

test("the lab refuses a cluster with a node down, even with --yes", async () => {
  const d = await withNodes();
  d.nodes.broken.add("C");
  const { error } = await d.ec2("lab", "--out", emptyDirectory(), "--yes");
  expect([error, d.cloud.ssm.commands.sent.size]).toMatchObject([{ code: "not-ready" }, 0]);
});

test("the lab sets a restart timer before a crash, and starts the node when interrupted", {
  tags: "long",
}, async () => {
  const d = await withNodes();
  const { commands } = d.cloud.ssm;
  const { execute } = commands;
  const crashes: string[] = [];
  commands.execute = (instance, lines) => {
    const script = lines.join("\n");
    if (script.includes("journalctl")) return { exitCode: 0, stdout: "now 1800000000.0\n", stderr: "" };
    if (script.includes("--signal=KILL")) {
      crashes.push(script);
      d.stop.abort();
    }
    return execute(instance, lines);
  };
  expect((await d.ec2("lab", "--out", emptyDirectory())).error).toMatchObject({ code: "interrupted" });
  expect(crashes).toEqual([expect.stringMatching(/--on-active=45 .* systemctl start .*\nsystemctl kill /)]);
  expect([...d.nodes.stopped]).toEqual([]);
});
