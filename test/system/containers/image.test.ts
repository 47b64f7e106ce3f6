import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Sandbox } from "../../support/process/sandbox.ts";
import { until } from "../../support/until.ts";
import { procedure } from "./support/manual.ts";
import { canRun, Namespace } from "./support/namespace.ts";
import { buildImage, startPodman } from "./support/podman.ts";
import type { Container } from "./support/pods.ts";
import { containerOf, runArguments } from "./support/pods.ts";

const TOKEN = "a-token-for-the-test-of-containers";
/** Writes to the five ports in turn until the file `stop` exists, and prints each acknowledged key. */
const WRITER = `for n in $(seq 6000); do
  if [ -e stop ]; then break; fi
  if [ "$(curl -fs -m 2 -X PUT -d k$n 127.0.0.1:$((8001 + n % 5))/v1/kv/k$n)" = true ]; then echo k$n; fi
  sleep 0.1
done`;

let sandbox: Sandbox;
let namespace: Namespace;

/** Calls node 1 to 5 at its published port. */
function curl(node: number, path: string, ...flags: string[]): Promise<string> {
  return namespace.run('curl -fsS -m 5 "$@"', `127.0.0.1:${8000 + node}${path}`, ...flags);
}

async function untilHealthyVoters(count: number, ...flags: string[]): Promise<void> {
  await until(`the cluster has ${count} healthy voters`, async () => {
    const members: { role: string }[] = JSON.parse(await curl(1, "/v1/members", ...flags));
    expect(members.map(({ role }) => role)).toEqual(Array(count).fill("voter"));
    for (let node = 1; node <= count; node++) await curl(node, "/health");
    return true;
  });
}

/** Each node's own copy must have all the keys. */
async function expectStored(count: number, keys: readonly string[]): Promise<void> {
  for (let node = 1; node <= count; node++) {
    await until(`node ${node} has every acknowledged write`, async () => {
      const entries: { Key: string; Value: string }[] = JSON.parse(
        await curl(node, "/v1/kv/k?recurse&stale"),
      );
      const stored = new Map(entries.map(({ Key, Value }) => [Key, atob(Value)]));
      expect(keys.filter((key) => stored.get(key) !== key)).toEqual([]);
      return true;
    });
  }
}

function follow(heading: string): Promise<string> {
  return namespace.run(procedure("Compose", heading));
}

function runPod(container: Container, pod: string, data: string, ...flags: string[]): Promise<string> {
  const volumes = { data, backups: "backups", credentials: "./credentials" };
  return namespace.run('podman run --network pods "$@"', ...flags, ...runArguments(container, pod, volumes));
}

/**
 * Starts a container in place of a pod. Its network aliases are the DNS names that the two Kubernetes services would give
 * the pod.
 */
function startReplica(ordinal: number): Promise<string> {
  const pod = `raft-lite-${ordinal}`;
  const aliases = [`${pod}.raft-lite-peers`, "raft-lite"].map((name) => `--network-alias=${name}`);
  return runPod(
    containerOf("cluster.yaml"),
    pod,
    `data-${ordinal}`,
    "--detach",
    `--publish=127.0.0.1:${8001 + ordinal}:8000`,
    ...aliases,
  );
}

function deleteReplicas(...ordinals: number[]): Promise<string> {
  return namespace.run('podman stop "$@"; podman rm "$@"', ...ordinals.map((one) => `raft-lite-${one}`));
}

/** Runs a Job of deploy/kubernetes/restore for the named backup, with the volume `data`. */
function runJob(file: string, backup: string, data: string): Promise<string> {
  const container = containerOf(`restore/${file}`);
  const args = container.args!.map((word) => word.replace("DAY", backup));
  return runPod({ ...container, args }, "job", data, "--rm");
}

describe.skipIf(!canRun("podman", "runc", "docker-compose", "curl"))("the Dockerfile's image", () => {
  beforeAll(async () => {
    sandbox = new Sandbox();
    namespace = await Namespace.open(sandbox);
    await startPodman(namespace);
    await buildImage(namespace);
  });
  afterEach(async ({ task }) => {
    if (task.result?.state === "fail")
      console.error(
        await namespace.run(
          "podman ps -a; for id in $(podman ps -aq); do podman logs --tail 25 $id 2>&1; done",
        ),
      );
    await namespace.run("touch stop; podman rm --all --force");
  });
  afterAll(() => sandbox.dispose());

  test("a node without tokens does not start unless it is opened", async () => {
    const run = namespace.run("timeout 60 podman run --rm --network none -e RAFT_ID=A localhost/raft-lite");
    await expect(run).rejects.toThrow("RAFT_NO_AUTH=1");
  });

  test("the manual's Compose procedures lose no acknowledged write", async () => {
    await follow("Start");
    await untilHealthyVoters(3);
    const inFirst = (code: string): Promise<string> =>
      namespace.run('podman exec raft-lite-node1-1 node -p "$1"', code);
    expect(await inFirst("process.getuid()")).toBe("1000");
    await expect(inFirst("fs.mkdirSync('/new')")).rejects.toThrow("EROFS");
    expect(await namespace.run("podman port raft-lite-node1-1")).toBe("8000/tcp -> 127.0.0.1:8001");
    await until("the health check passes", () => namespace.run("podman healthcheck run raft-lite-node2-1"));

    const writer = namespace.start(`rm -f stop; ${WRITER}`);
    async function expectServing(count: number): Promise<void> {
      await untilHealthyVoters(count);
      const before = writer.lines.length;
      await until("more writes are acknowledged", () => writer.lines.length >= before + 5);
      await expectStored(count, [...writer.lines]);
    }
    await expectServing(3);

    await namespace.run("docker compose kill; podman wait $(podman ps -aq)");
    await follow("Start");
    await expectServing(3);

    for (const [heading, count] of [
      ["Grow", 5],
      ["Shrink", 3],
      ["Grow", 5],
    ] as const) {
      await follow(heading);
      await expectServing(count);
    }

    const oldContainers = (await namespace.run("podman ps -q")).split("\n");
    await follow("Upgrade");
    expect(await namespace.run("podman ps -q")).not.toMatch(new RegExp(oldContainers.join("|")));
    await expectServing(5);

    await namespace.run(
      "docker compose rm --stop --force node2; docker volume rm raft-lite_node2; docker compose up -d node2",
    );
    await until("the emptied node names the remedy", async () =>
      (await namespace.run("podman logs raft-lite-node2-1 2>&1")).includes("members remove node2"),
    );
    await curl(2, "/livez");
    await expect(namespace.run("podman healthcheck run raft-lite-node2-1")).rejects.toThrow("unhealthy");
    await follow("Replace a lost volume");
    await expectServing(5);

    await namespace.run("touch stop");
    await writer.ended();
    await namespace.run("echo damaged > latest.backup");
    await expect(follow("Restore")).rejects.toThrow(/raft-lite: .*backup/);
    await follow("Back up");
    await curl(1, "/v1/kv/after-the-backup", "-XPUT");
    // This restore fails after it has deleted the volumes.
    const failing = procedure("Compose", "Restore").replace("node1:/data", "node1:/data:ro");
    await expect(namespace.run(failing)).rejects.toThrow(/raft-lite: .*\/data\/node/);
    await follow("Restore");
    await untilHealthyVoters(3);
    await expectStored(3, writer.lines);
    await expect(curl(1, "/v1/kv/after-the-backup")).rejects.toThrow("error: 404");

    await curl(2, "/v1/kv/k-survives", "-XPUT", "-dk-survives");
    await expectStored(3, ["k-survives"]);
    await namespace.run(
      "docker compose rm --stop --force node1 node3; docker volume rm raft-lite_node1 raft-lite_node3",
    );
    await follow("Recover from a surviving volume");
    await namespace.run(procedure("Compose", "Restore").replace("latest.backup", "survivor.backup"));
    await untilHealthyVoters(3);
    await expectStored(3, [...writer.lines, "k-survives"]);

    await namespace.run("docker compose stop");
    expect(await namespace.run("podman ps -a --format '{{.State}}'")).toMatch(/^(Exited \(0\).*\n?){3}$/);
  });

  test("the containers of the Kubernetes manifests create, scale, back up and restore a cluster", async () => {
    const token = ["-H", `Authorization: Bearer ${TOKEN}`];
    const { startupProbe, livenessProbe, readinessProbe } = containerOf("cluster.yaml");
    await namespace.run(`podman network create pods; mkdir credentials
      echo ${TOKEN} > credentials/token; echo a-secret-for-the-test-of-containers > credentials/secret`);

    await startReplica(0);
    await until("a lone pod has started", () => curl(1, startupProbe!.httpGet.path));
    await curl(1, livenessProbe!.httpGet.path);
    await expect(curl(1, readinessProbe!.httpGet.path)).rejects.toThrow("error: 503");
    expect(await namespace.run("podman stop raft-lite-0 >&2; podman wait raft-lite-0")).toBe("0");
    await namespace.run("podman rm raft-lite-0");
    for (const ordinal of [0, 1, 2]) await startReplica(ordinal);
    await untilHealthyVoters(3, ...token);
    await expect(curl(2, "/v1/kv/kept")).rejects.toThrow(/error: 40[13]/);
    await curl(2, "/v1/kv/kept", "-XPUT", "-dvalue", ...token);
    expect(
      await namespace.run("podman exec raft-lite-0 raft-lite members --token-file /etc/raft-lite/token"),
    ).toContain("raft-lite-2");

    async function expectServing(count: number): Promise<void> {
      await untilHealthyVoters(count, ...token);
      expect(await curl(count, "/v1/kv/kept?raw", ...token)).toBe("value");
    }
    for (const stopped of [
      [0, 1, 2],
      [1, 2],
    ]) {
      await deleteReplicas(...stopped);
      for (const ordinal of stopped) await startReplica(ordinal);
      await expectServing(3);
    }

    for (const ordinal of [3, 4]) await startReplica(ordinal);
    await expectServing(5);
    const [removal] = procedure("Kubernetes", "Shrink").split(" &&\n");
    await namespace.run(removal!.replace("kubectl exec raft-lite-0 --", "podman exec raft-lite-0"));
    await deleteReplicas(3, 4);
    await expectServing(3);
    await startReplica(3);
    expect(await namespace.run("podman wait raft-lite-3; podman logs raft-lite-3 2>&1")).toMatch(
      /raft-lite-3 was removed from its cluster.* delete its volume or claim/,
    );
    await deleteReplicas(3);
    await namespace.run("podman volume rm data-3 data-4");
    for (const ordinal of [3, 4]) await startReplica(ordinal);
    await expectServing(5);

    const backUp = () => runPod(containerOf("backup.yaml"), "backup", "", "--rm");
    await backUp();
    await namespace.run(`printf 'admin ${TOKEN}-2 all\\nbackup ${TOKEN}-3 read:*\\ntest ${TOKEN} all\\n' > list
      mv list credentials/token; echo ${TOKEN}-3 > credentials/backup-token`);
    for (let node = 1; node <= 5; node++)
      await until("the node has read the list", () => curl(node, "/v1/kv/kept", "-H", `${token[1]}-3`));
    const [, day] = /(\w+)\.backup/.exec(await backUp())!;

    await namespace.run("podman rm --all --force");
    await runJob("survivor.yaml", "survivor", "data-2");
    await expect(runJob("check.yaml", "missing", "trial")).rejects.toThrow("missing.backup");
    await runJob("check.yaml", "survivor", "trial");
    await namespace.run("podman volume rm data-0 data-1 data-2");
    await runJob("job.yaml", day!, "data-0");
    // The empty pods start first, and must wait for the restored one.
    for (const ordinal of [2, 1, 0]) await startReplica(ordinal);
    await expectServing(3);
  });
});
