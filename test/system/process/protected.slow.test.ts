import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { CHANNEL_PATH, CHANNEL_PROTOCOL } from "../../../ec2-node/channel.ts";
import { PEER_PROTOCOL } from "../../../ec2-node/peers/peer-frames.ts";
import type { Machine } from "../../support/process/machines.ts";
import { machinesAt } from "../../support/process/machines.ts";
import { hasPrivateNetworks } from "../../support/process/private-network.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { POLLING, until } from "../../support/until.ts";
import { storedBackup } from "../compat/support/released-data.ts";

const [A, B, C, OTHER] = ["172.31.28.165", "172.31.20.250", "172.31.16.147", "172.31.99.9"];
const URLS = [`http://${A}:8000`, `http://${B}:8001`, `http://${C}:8002`] as const;
const SECRET = "the-secret-of-this-test-cluster";
const UPGRADE = ["-H", "connection: upgrade", "-H", `upgrade: ${PEER_PROTOCOL}`];
const PROTECTED = { status: 403, json: { code: "protected" } };

const set = (from: Machine, url: string, cmd: string, ...flags: string[]) =>
  from.curl(
    `${url}/command`,
    "-X",
    "POST",
    "-H",
    "Content-Type: application/json",
    "-d",
    JSON.stringify({ cmd }),
    ...flags,
  );
const writes = (from: Machine, url: string, cmd: string) =>
  until(`${cmd} at ${url}`, async () => (await set(from, url, cmd)).status === 200);
const shows = (from: Machine, url: string, text: string) =>
  until(`${url} shows ${text}`, async () => (await from.curl(`${url}/status`)).text.includes(text));

describe.skipIf(!hasPrivateNetworks)("a protected node", () => {
  test.for([
    ["the first report", (one: string, other: string) => `${one},${other}`],
    ["the second report", (one: string, other: string) => `${one}, ${other}`.replaceAll("http://", "")],
  ] as const)("serves the three machines of %s, and no fourth", async ([, list], { sandbox }) => {
    const [a, b, c, other] = await machinesAt(sandbox, [A, B, C, OTHER]);
    const first = a.raftLite(`node --id A --port 8000 --peers ${list(URLS[1], URLS[2])}`);
    b.raftLite(`node --id B --port 8001 --peers ${list(URLS[0], URLS[2])}`);
    c.raftLite(`node --id C --port 8002 --peers ${list(URLS[0], URLS[1])}`);
    await first.line("[Node A] Started on port 8000 (protected: serves only this machine and its peers)");
    for (const [at, from] of [a, b, c].entries()) {
      for (const url of URLS) {
        await writes(from, url, `SET x=${at}`);
        await shows(from, url, `SET x=${at}`);
      }
    }
    const [url] = URLS;
    for (const [path, ...flags] of [
      ["/status"],
      ["/", "-H", "accept: text/html"],
      ["/v1/kv/x?raw"],
      ["/v1/kv/x", "-X", "PUT", "-d", "9"],
      ["/v1/backup"],
      ["/v1/members/C", "-X", "DELETE"],
      ["/health/../status", "--path-as-is"],
      ["/health/", "--request-target", `${url}/status`],
      ["/health", "-X", "OPTIONS"],
      ["/health", "-X", "POST"],
      ["/healthy"],
      ["/raft", "-d", "{}"],
      ["/raft", ...UPGRADE],
    ])
      expect(await other.curl(url + path, ...flags), path).toMatchObject(PROTECTED);
    expect((await set(other, url, "SET x=9")).json.detail).toMatch(/172\.31\.99\.9.*--token-file.*--no-auth/);
    for (const path of ["/health", "/livez", "/metrics"])
      expect((await other.curl(url + path)).status, path).toBe(200);
    // curl sends both requests on one connection.
    expect(await other.curl(`${url}/livez`, `${url}/v1/kv/x?raw`)).toMatchObject({ status: 403 });
    expect((await other.curl(`${url}/status`, "--head")).status).toBe(403);
    expect((await other.curl(`${url}/health`, "-H", "host: a/status?")).status).toBe(400);
    expect((await a.curl("http://127.0.0.1:8000/v1/kv/x?raw")).text).toBe("2");
    expect((await a.curl(`${URLS[1]}/raft`, "-m", "1", ...UPGRADE)).status).toBe(101);
    await first.line(/Refused a request, because this node is protected.*172\.31\.99\.9/);
    await other.raftLite(`status ${url}`).line(/is protected.*--token-file/);
  });

  test("serves an RPC from any address only with the cluster's ID and a member's identity", async ({
    sandbox,
  }) => {
    const [a, b, other] = await machinesAt(sandbox, [A, B, OTHER]);
    a.raftLite(`node --id A --port 8000 --peers ${URLS[1]}`);
    b.raftLite(`node --id B --port 8001 --peers ${URLS[0]}`);
    await writes(a, URLS[0], "SET x=1");
    await shows(b, URLS[1], "SET x=1");
    const { clusterId, storeId } = (await b.curl(`${URLS[1]}/status`)).json.raft as Record<string, string>;
    const vote = { clusterId, storeId, candidateId: "B", term: 0, lastLogIndex: 0, lastLogTerm: 0 };
    const ask = (changes: object) =>
      other.curl(`${URLS[0]}/requestVote`, "-d", JSON.stringify({ ...vote, ...changes }));
    expect(await ask({})).toMatchObject({ status: 200, json: { voteGranted: false } });
    for (const changes of [
      { clusterId: "x" },
      { clusterId: null },
      { storeId: "x" },
      { storeId: undefined },
      { candidateId: "Z" },
    ])
      expect(await ask(changes), JSON.stringify(changes)).toMatchObject(PROTECTED);
    expect(await other.curl(`${URLS[0]}/status`)).toMatchObject(PROTECTED);
    for (const path of ["/health", "/livez", "/metrics", "/status"])
      expect((await other.curl(URLS[1] + path, "--include")).text).not.toContain(storeId);
  });

  test("follows a member to a new address, and lets only a listed machine join", async ({ sandbox }) => {
    const [moved, listed] = ["172.31.50.5", "172.31.60.6"];
    const [a, b, c, newC, d, other] = await machinesAt(sandbox, [A, B, C, moved, listed, OTHER]);
    const lineOfC = `node --id C --port 8002 --peers ${URLS[0]},${URLS[1]}`;
    const startBoth = (more: string) => [
      a.raftLite(`node --id A --port 8000 --peers ${URLS[1]},${URLS[2]}${more}`),
      b.raftLite(`node --id B --port 8001 --peers ${URLS[0]},${URLS[2]}${more}`),
    ];
    const both = startBoth("");
    const oldC = c.raftLite(lineOfC);
    await writes(a, URLS[0], "SET x=1");
    await shows(c, URLS[2], "SET x=1");
    await other.raftLite(`node --id E --join ${URLS[0]}`).line(/is protected.*--secret-file/);

    await oldC.kill();
    const movedC = newC.raftLite(lineOfC);
    await writes(newC, "http://127.0.0.1:8002", "SET x=2");
    for (const url of URLS.slice(0, 2)) await shows(newC, url, "SET x=2");

    // C misses D's arrival, and has no list that names it. D then leads, because the others have a low priority.
    await movedC.kill();
    for (const node of both) await node.kill();
    startBoth(`,${listed}:8003 --election-priority low`);
    const joiner = d.raftLite(`node --id D --port 8003 --join ${URLS[0]}`);
    await joiner.line(/Joined the cluster as a voter/);
    await joiner.line(/Became Leader/);
    await writes(d, URLS[1], "SET x=3");
    newC.raftLite(`${lineOfC} --election-priority low`);
    await shows(d, `http://${moved}:8002`, "SET x=3");
  });

  test("serves a caller with the secret, also on the client port, until the secret is rotated", async ({
    sandbox,
  }) => {
    const [a, b, other] = await machinesAt(sandbox, [A, B, OTHER]);
    const file = join(sandbox.directory, "secret");
    writeFileSync(file, SECRET);
    await a.raftLite("node --id A --client-port 9000 --secret-file secret").line(/Became Leader/);
    const get = (port: number, ...flags: string[]) => other.curl(`http://${A}:${port}/status`, ...flags);
    const bearer = ["-H", `authorization: Bearer ${SECRET}`];
    for (const port of [8000, 9000]) {
      expect(await get(port)).toMatchObject(PROTECTED);
      expect(await get(port, "-H", "authorization: Bearer wrong")).toMatchObject(PROTECTED);
      expect((await get(port, ...bearer)).status).toBe(200);
    }
    expect((await other.curl(`${URLS[0]}/raft`, "-m", "1", ...UPGRADE, ...bearer)).status).toBe(101);
    await b
      .raftLite(`node --id B --join ${URLS[0]} --secret-file secret`)
      .line(/Joined the cluster as a voter/);
    expect((await b.curl(`http://${A}:9000/status`)).status).toBe(200);
    writeFileSync(file, `another-${SECRET}`);
    await expect.poll(() => get(8000, ...bearer), POLLING).toMatchObject(PROTECTED);
  });

  test("stops serving a removed leader's machine, and tells that node of its removal", async ({
    sandbox,
  }) => {
    const [a, b, c] = await machinesAt(sandbox, [A, B, C]);
    writeFileSync(join(sandbox.directory, "secret"), SECRET);
    await a.raftLite("node --id A --secret-file secret").line(/Became Leader/);
    await b.raftLite(`node --id B --port 8001 --join ${URLS[0]} --secret-file secret`).line(/as a voter/);
    // B names the leader's address to C.
    await c.raftLite(`node --id C --port 8002 --join ${URLS[1]} --secret-file secret`).line(/as a voter/);
    const { clusterId, storeId } = (await a.curl(`${URLS[0]}/status`)).json.raft as Record<string, string>;
    expect((await a.curl(`${URLS[2]}/status`)).status).toBe(200);
    await c.raftLite(`members remove A --url ${URLS[2]}`).ended();
    await expect.poll(() => a.curl(`${URLS[2]}/status`), POLLING).toMatchObject(PROTECTED);
    const vote = JSON.stringify({ clusterId, storeId, candidateId: "A" });
    await expect
      .poll(() => a.curl(`${URLS[2]}/requestVote`, "-d", vote), POLLING)
      .toMatchObject({ status: 403, json: { code: "removed", clusterId } });
  });

  test.for(["restore", "node"])(
    "is joined from other machines with the commands that `%s` prints for a restored directory",
    async (printer, { sandbox }) => {
      const machines = await machinesAt(sandbox, [A, B, C]);
      writeFileSync(join(sandbox.directory, "file"), storedBackup());
      let printing = machines[0].raftLite(`restore file --id A --data-dir A --advertise ${URLS[0]}`);
      await printing.ended();
      if (printer === "node") {
        printing = machines[0].raftLite(`node --id A --data-dir A --peers ${URLS[1]},${URLS[2]}`);
        await printing.ended();
      }
      const printed = printing.stdout + printing.stderr;
      writeFileSync(join(sandbox.directory, /secret in the file "(.*?)"/.exec(printed)![1]!), SECRET);
      const lines = printed.match(/node --id .*/g)!;
      expect(lines).toHaveLength(3);
      await machines[0].raftLite(lines[0]!).line(/Became Leader/);
      for (const at of [1, 2] as const) await machines[at].raftLite(lines[at]!).line(/as a voter/);
    },
  );

  test("serves a caller with a peer's certificate, also on the client port", async ({ sandbox }) => {
    const [a, other] = await machinesAt(sandbox, [A, OTHER]);
    await a.raftLite(`certs tls --hosts ${A}`).ended();
    await a
      .raftLite(
        "node --id A --client-port 9000 --tls-cert tls/node.pem --tls-key tls/node-key.pem --tls-ca tls/ca.pem",
      )
      .line(/Became Leader/);
    for (const port of [8000, 9000]) {
      const get = (...flags: string[]) =>
        other.curl(`https://${A}:${port}/status`, "--cacert", "tls/ca.pem", ...flags);
      expect(await get()).toMatchObject(PROTECTED);
      expect((await get("--cert", "tls/node.pem", "--key", "tls/node-key.pem")).status).toBe(200);
    }
  });

  test("stays protected on one address, until it is opened", async ({ sandbox }) => {
    const [a, other] = await machinesAt(sandbox, [A, OTHER]);
    writeFileSync(join(sandbox.directory, "secret"), SECRET);
    await a.raftLite(`node --id A --host ${A} --secret-file secret`).line(/8000 \(protected/);
    await a.raftLite(`node --id B --port 8001 --host ${A} --no-auth`).line(/8001 \(serves everyone/);
    const get = async (from: Machine, port: number) => (await from.curl(`http://${A}:${port}/status`)).status;
    expect([await get(a, 8000), await get(other, 8000), await get(other, 8001)]).toEqual([200, 403, 200]);
  });

  test.for([
    ["", 403],
    [" --no-auth", 200],
  ] as const)(
    "under `start --host ADDRESS%s`, gives another machine %i, also while it is stopped",
    async ([flag, status], { sandbox }) => {
      const [a, other] = await machinesAt(sandbox, [A, OTHER]);
      const [url] = URLS;
      a.raftLite(`start --nodes 1 --host ${A}${flag}`);
      await writes(a, url, "SET x=1");
      const statuses = async () => [
        (await other.curl(`${url}/A/chaos`)).status,
        (await other.curl(`${url}/ui`)).status,
        (await a.curl(`${url}/A/chaos`, "-H", "via: 1.1 proxy")).status,
        (await a.curl(`${url}/A/chaos`, "-H", "host: raft.internal", "-H", "sec-fetch-site: same-origin"))
          .status,
      ];
      expect(await statuses()).toEqual([status, status, status, status]);
      await a.curl(`${url}/A/chaos/stop`, "-X", "POST");
      await until("start holds the port", async () =>
        (await a.curl(`${url}/status`)).text.includes("A is stopped"),
      );
      expect(await statuses()).toEqual([status, status, status, status]);
    },
  );

  test("with tokens and a client port, lets no unlisted machine join", async ({ sandbox }) => {
    const [a, b, other] = await machinesAt(sandbox, [A, B, OTHER]);
    writeFileSync(join(sandbox.directory, "token"), SECRET);
    const flags = "--token-file token --client-port 9000";
    const first = a.raftLite(`node --id A --peers ${URLS[1]} ${flags}`, { RAFT_NO_AUTH: "1" });
    b.raftLite(`node --id B --port 8001 --peers ${URLS[0]} --host 0.0.0.0 ${flags}`);
    await first.line(/RAFT_NO_AUTH is overridden/);
    expect(first.stdout).toMatch(/^\[Node A\] Started .*token.*RAFT_NO_AUTH is overridden/s);
    const bearer = ["-H", `authorization: Bearer ${SECRET}`];
    await until("a write", async () => (await set(other, URLS[0], "SET x=1", ...bearer)).status === 200);
    for (const url of [URLS[0], URLS[1], `http://${A}:9000`]) {
      expect((await other.curl(`${url}/v1/kv/x?raw`)).status).toBe(401);
      expect((await other.curl(`${url}/v1/kv/x?raw`, ...bearer)).text).toBe("1");
    }
    const channel = ["-H", "connection: upgrade", "-H", `upgrade: ${CHANNEL_PROTOCOL}`];
    expect((await other.curl(`http://${A}:9000${CHANNEL_PATH}`, "-m", "1", ...channel)).status).toBe(101);
    for (const url of [URLS[0], URLS[1]]) {
      expect(await other.curl(`${url}/raft`, "-m", "1", ...UPGRADE)).toMatchObject(PROTECTED);
      // A channel would carry calls to the peer routes too.
      expect((await other.curl(url + CHANNEL_PATH, "-m", "1", ...channel)).status).toBe(404);
    }
    await other.raftLite(`node --id E --join ${URLS[0]} --learner`).line(/is protected.*--secret-file/);
  });

  test("is open with --host 0.0.0.0, and with --token-file asks for a token and logs no value", async ({
    sandbox,
  }) => {
    const [a, other] = await machinesAt(sandbox, [A, OTHER]);
    writeFileSync(join(sandbox.directory, "token"), SECRET);
    await a.raftLite("node --id A --host 0.0.0.0").line(/8000 \(serves everyone who can reach it\)/);
    const guarded = a.raftLite("node --id B --port 8001 --token-file token");
    await guarded.line(/8001 \(serves clients that have a token\)/);
    await a.raftLite("node --id C --port 8002", { RAFT_HOST: "0.0.0.0" }).line(/8002 \(serves everyone/);
    const get = async (port: number, ...flags: string[]) =>
      (await other.curl(`http://${A}:${port}/status`, ...flags)).status;
    const withToken = await get(8001, "-H", `authorization: Bearer ${SECRET}`);
    expect([await get(8000), await get(8001), withToken, await get(8002)]).toEqual([200, 401, 200, 200]);
    await set(other, `http://${A}:8001`, "SET pin=hunter2", "-H", `authorization: Bearer ${SECRET}`);
    await guarded.line("[Node B] Apply → SET pin (7 bytes)");
    expect(guarded.stdout).not.toContain("hunter2");
  });
});
