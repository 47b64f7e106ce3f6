import { writeSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from "vitest";
import { KEEP_ID_FILE } from "../../../cli/ec2/plan/names.ts";
import type { MemberStatus } from "../../../shared/replica/messages.ts";
import { Cluster } from "../../support/process/cluster.ts";
import { runLab } from "../../support/process/lab-script.ts";
import { until } from "../../support/until.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { HostsHarness, SECRET } from "./support/harness.ts";
import type { HostNode } from "./support/host-node.ts";
import type { Volume } from "./support/volume.ts";

/**
 * Runs the lab on three simulated machines with the original lab's addresses. Each has its own processes, files and systemd,
 * and is installed by the same user data as an EC2 instance.
 */

const reason = whyNoHosts();
if (reason !== null) writeSync(2, `skipped: this machine gives no hosts of their own: ${reason}\n`);

describe.skipIf(reason !== null)("three hosts", () => {
  let harness: HostsHarness;
  let cluster: Cluster<HostNode>;
  const volumes = new Map<HostNode, Volume>();

  beforeAll(async () => {
    harness = await HostsHarness.set();
    ({ cluster } = harness);
    await Promise.all(
      cluster.nodes.map(async (node) => {
        volumes.set(node, await harness.createVolume());
        const { output } = await harness.install(node, volumes.get(node)!, node.id === "C" ? "name" : "id");
        expect(output).toContain("is empty: making a file system\n");
        expect(output).toMatch(
          new RegExp(`^raft-lite: .* is running \\(node ${node.id} of cluster lab\\)$`, "m"),
        );
      }),
    );
  }, 120_000);

  afterAll(() => harness?.sandbox.dispose());

  const explain = () => onTestFailed(() => console.error(harness.sandbox.transcript()));

  test("the lab's scenarios pass on three hosts under systemd", async () => {
    explain();
    await runLab({
      cluster,
      async stopLeader(leader) {
        await leader.kill();
        return () => leader.start();
      },
      // systemd restarts the crashed follower.
      async stopFollower(follower) {
        await follower.crash();
        return () => Promise.resolve();
      },
      async restart() {
        await Promise.all(cluster.nodes.map((node) => node.crash()));
      },
    });
  });

  test("clients can reach only the client port, and peers only the peer port", async () => {
    explain();
    const { vpc } = harness;
    const [a, b] = cluster.nodes as [HostNode, HostNode];
    const address = b.launch.privateAddress;
    expect(await vpc.statusAtClient(`http://${address}:8000/command`)).toBe("400");
    expect(await vpc.statusAtClient(`http://${address}:8000/raft`)).toBe("403");
    expect(await vpc.statusAtClient(`http://${address}:8000/appendEntries`)).toBe("403");
    expect(await vpc.statusAtClient(`http://${address}:7000/raft`)).toBe("000");
    const asPeer = (path: string) =>
      a.host.run(
        "curl",
        "-s",
        "-o",
        "/dev/null",
        "-m",
        "2",
        "-w",
        "%{http_code}",
        "-d",
        "{}",
        `http://${address}${path}`,
      );
    expect(await asPeer(":7000/raft")).toEqual({ code: 0, output: "401" });
    expect(await asPeer(":8000/status")).toMatchObject({ output: "000" });
  });

  test("the secret is stored only on tmpfs, where the node can read it", async () => {
    explain();
    for (const { host } of cluster.nodes) {
      expect(await host.outputOf("stat", "--format=%A %U %G", "/run/raft-lite/secret")).toBe(
        "-r--r----- root raft-lite\n",
      );
      expect(
        await host.outputOf("findmnt", "--target", "/run/raft-lite", "--output", "FSTYPE", "--noheadings"),
      ).toBe("tmpfs\n");
      expect(host.read("/run/raft-lite/secret")).toBe(`${SECRET}\n`);
      const said = [
        await host.outputOf("sh", "-c", "cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ | tr '\\0' '\\n'"),
        await host.outputOf("journalctl", "--output", "cat"),
        (await host.run("grep", "-rlF", SECRET, "/etc", "/opt/raft-lite", "/var/lib/raft-lite")).output,
      ];
      for (const text of said) expect(text).not.toContain(SECRET);
      expect(said[2]).toBe("");
    }
    expect(harness.cloud.calls.filter((call) => call.includes(SECRET))).toEqual([]);
  });

  test("the node runs as an unprivileged, sandboxed user", async () => {
    explain();
    for (const node of cluster.nodes) {
      const pid = await node.mainPid();
      const status = await node.host.outputOf("cat", `/proc/${pid}/status`);
      expect(status).toMatch(/^CapBnd:\t0+$/m);
      expect(status).toMatch(/^NoNewPrivs:\t1$/m);
      expect(status).toMatch(/^Seccomp:\t2$/m);
      expect(await node.host.outputOf("ps", "-o", "user:20=", "-p", String(pid))).toMatch(/^raft-lite *\n/);
      expect(await node.host.outputOf("stat", "--format=%a %U", "/var/lib/raft-lite/node")).toBe(
        "700 raft-lite\n",
      );
    }
  });

  /** Commits a write through the leader of the nodes in `among`. */
  async function write(among: Cluster<HostNode>, cmd: string): Promise<void> {
    const leader = await among.leader();
    await leader.commandWithRetry(cmd);
  }

  test("a partitioned leader is replaced, and becomes a follower when the partition heals", async () => {
    explain();
    const cut = await cluster.leader();
    const others = new Cluster(cluster.others(cut));
    const { term } = await cut.status();
    await harness.networkOf(cut).cut();
    await until("the others have a leader of their own", async () => {
      const next = await others.leader();
      return next !== cut && (await next.status()).term > term;
    });
    await write(others, "SET cut=1");
    const next = await others.leader();
    const { term: risen } = await next.status();
    await harness.networkOf(cut).heal();
    const level = await cluster.converged();
    expect(level.log.at(-1)).toEqual({ term: risen, cmd: "SET cut=1" });
    expect([level.term, level.leader]).toEqual([risen, next.id]);
    expect(await cut.get("cut")).toBe("1");
  });

  test("a follower that receives nothing from its leader does not disrupt the other nodes", async () => {
    explain();
    const leader = await cluster.leader();
    const [deaf, other] = cluster.others(leader) as [HostNode, HostNode];
    const { term } = await leader.status();
    await harness.networkOf(deaf).deafTo(leader.launch.privateAddress);
    await until(`${deaf.id} has lost its leader`, async () => (await deaf.status()).leader === null);
    await write(new Cluster([leader, other]), "SET deaf=1");
    expect(await other.get("deaf")).toBe("1");
    await harness.networkOf(deaf).hearAll();
    const level = await cluster.converged();
    expect(level).toMatchObject({ term, leader: leader.id });
    expect(level.log.at(-1)?.cmd).toBe("SET deaf=1");
  });

  test.each(["a follower", "the leader"])(
    "%s whose machine is lost restarts on a new machine with its old data volume",
    async (which) => {
      explain();
      const node = which === "the leader" ? await cluster.leader() : await cluster.follower();
      const others = new Cluster(cluster.others(node));
      const { storeId } = (await node.status()).raft;
      await node.powerOff();
      await write(others, `SET replaced=${node.id}`);
      const { output } = await harness.install(node, volumes.get(node)!);
      expect(output).not.toContain("making a file system");
      const level = await cluster.converged();
      expect(level.log.at(-1)?.cmd).toBe(`SET replaced=${node.id}`);
      expect((await node.status()).raft.storeId).toBe(storeId);
      expect(await node.get("replaced")).toBe(node.id);
    },
  );

  test("a node that returns with an empty volume is refused, and logs why", async () => {
    explain();
    const node = await cluster.follower();
    const others = new Cluster(cluster.others(node));
    await node.powerOff();
    await write(others, "SET wiped=1");
    const { term } = await (await others.leader()).status();
    await harness.install(node, await harness.createVolume());
    await until(`${node.id} says why`, () => node.lines.some((line) => /refuse|wiped/.test(line)));
    const said = await until(`${node.id} shows why`, async () => (await node.status()).raft.problem);
    expect(said).toMatch(/wiped|new id/);
    expect((await node.status("?log=all")).log).toEqual([]);
    await write(others, "SET wiped=2");
    expect((await (await others.leader()).status()).term).toBe(term);
    // With its original volume, which holds its votes and log, the node is accepted again.
    await node.powerOff();
    await harness.install(node, volumes.get(node)!);
    expect((await cluster.converged()).log.at(-1)?.cmd).toBe("SET wiped=2");
  });

  test("--keep-id lets a node rejoin with an empty volume once, and a second wipe is refused", async () => {
    explain();
    const node = await cluster.follower();
    const others = new Cluster(cluster.others(node));
    const { storeId } = (await node.status()).raft;
    await node.powerOff();
    await write(others, "SET kept=1");
    await harness.install(node, await harness.createVolume(), "id", { isFounded: true, keepsId: true });
    await until(
      "the request is used up",
      async () => (await node.host.run("test", "-e", KEEP_ID_FILE)).code === 1,
    );
    const members = (await (await fetch(`${node.url}/v1/members`)).json()) as MemberStatus[];
    expect(members.find(({ id }) => id === node.id)).toMatchObject({
      role: "voter",
      address: `http://${node.launch.privateAddress}:7000`,
    });
    expect((await node.status()).raft.storeId).not.toBe(storeId);
    const data = "/var/lib/raft-lite/node";
    await node.kill();
    await node.host.outputOf("cp", "-a", data, `${data}/../older`);
    await node.start();
    await write(others, "SET kept=2");
    await cluster.converged();

    const line = `raft-lite ec2 replace ${node.id} --keep-id --name lab --region us-east-1`;
    const advised = () => node.lines.filter((said) => said.endsWith(line)).length;
    const startAfter = async (script: string) => {
      await node.host.outputOf("sh", "-ec", `systemctl stop raft-lite; cd ${data}; ${script}`);
      const before = advised();
      await node.start();
      await until(`${node.id} names the line that works`, () => advised() > before);
    };
    await startAfter("cp -a . ../saved; rm -r ./*");
    const leader = await others.leader();
    // Rejected starts must not count as contact, because `ec2 replace --keep-id` treats a member in contact with the leader
    // as healthy.
    await until("the leader does not count its refused starts as contact", async () => {
      const listed = (await (await fetch(`${leader.url}/v1/members`)).json()) as MemberStatus[];
      return (listed.find(({ id }) => id === node.id)?.contactMs ?? Infinity) > 6_000;
    });
    await startAfter("rm -r ./*; yes | head -c 8192 > raft.sqlite; chown raft-lite raft.sqlite");
    await startAfter("rm -r ./*; cp -a ../older/. .");
    await until("its problem is one that `ec2 status` knows", async () =>
      (await node.status()).raft.problem?.endsWith(`--replace ${node.id}`),
    );
    // The cluster still identifies the member by the saved data directory.
    await node.host.outputOf(
      "sh",
      "-ec",
      `systemctl stop raft-lite; cd ${data}; rm -r ./*; cp -a ../saved/. .`,
    );
    await node.start();
    await write(others, "SET kept=3");
    expect((await cluster.converged()).log.at(-1)?.cmd).toBe("SET kept=3");
    expect(await node.get("kept")).toBe("3");
  });

  test("a new node replaces a member that is permanently gone", async () => {
    explain();
    const { newcomer } = harness;
    const gone = cluster.node("B");
    await gone.powerOff();
    await harness.install(newcomer, await harness.createVolume());
    await until("D is a member, and B is none", async () => {
      const response = await fetch(`${newcomer.url}/v1/members`);
      const members = response.ok ? ((await response.json()) as MemberStatus[]) : [];
      const voters = members.filter(({ role }) => role === "voter").map(({ id }) => id);
      return voters.sort().join() === "A,C,D";
    });
    await write(new Cluster([...cluster.others(gone), newcomer]), "SET joined=1");
    expect(await newcomer.get("joined")).toBe("1");
    // After joining, the node restarts as an ordinary member with unchanged user data.
    await newcomer.crash();
    expect(await newcomer.get("joined")).toBe("1");
  });
});
