import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from "vitest";
import { loadBundle } from "../../../cli/ec2/bundle/load-bundle.ts";
import type { BundleSource } from "../../../cli/ec2/plan/user-data.ts";
import { installLine } from "../../../cli/ec2/plan/user-data.ts";
import { until } from "../../support/until.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { HostsHarness } from "./support/harness.ts";
import type { Host, Outcome } from "./support/host.ts";
import type { HostNode } from "./support/host-node.ts";
import type { Volume } from "./support/volume.ts";

/** Tests the first boot and the updates of one machine, including failures. */

const reason = whyNoHosts();
if (reason !== null) writeSync(2, `skipped: this machine gives no hosts of their own: ${reason}\n`);

describe.skipIf(reason !== null)("a host", () => {
  let harness: HostsHarness;
  let node: HostNode;

  beforeAll(async () => {
    harness = await HostsHarness.set();
    [node] = harness.cluster.nodes as [HostNode, ...HostNode[]];
  });

  afterAll(() => harness?.sandbox.dispose());

  const explain = () => onTestFailed(() => console.error(harness.sandbox.transcript()));

  describe("a host at its first boot", () => {
    /** Returns a host on which the user data's files are written, but no command has run yet. */
    async function prepared(volume: Volume): Promise<Host> {
      const host = await harness.boot(node);
      host.writeFiles(harness.userData(node, volume));
      return host;
    }

    /** Runs the user data's boot command, and limits its waiting to `seconds`. */
    function boot(host: Host, volume: Volume, seconds: number): Promise<Outcome> {
      const [command = []] = host.commandsOf(harness.userData(node, volume));
      return host.run("env", `RAFT_PATIENCE_SECONDS=${seconds}`, ...command);
    }

    test("the boot script waits for its own volume and ignores other volumes", async () => {
      explain();
      const [own, foreign] = [await harness.createVolume(), await harness.createVolume()];
      const host = await prepared(own);
      await host.attach(foreign);
      expect(await boot(host, own, 1)).toEqual({
        code: 1,
        output: expect.stringMatching(
          new RegExp(
            `volume ${own.id} is not attached after 1 s: attach it as /dev/sdf, then run this again: /opt`,
          ),
        ),
      });
      const [command = []] = host.commandsOf(harness.userData(node, own));
      const waiting = host.spawn(harness.sandbox, "user data", ...command);
      await waiting.line(`raft-lite: waiting for volume ${own.id} to be attached as /dev/sdf`);
      await host.attach(own);
      expect(await waiting.ended()).toEqual({ code: 0, signal: null });
      expect(
        await host.outputOf("findmnt", "--noheadings", "--output", "FSTYPE,OPTIONS", "/var/lib/raft-lite"),
      ).toMatch(/^ext4 +rw,nosuid,nodev,noatime/);
      expect(own.hasFileSystem()).toBe(true);
      expect(foreign.hasFileSystem()).toBe(false);
      expect(host.read("/etc/fstab").match(/ \/var\/lib\/raft-lite ext4 [a-z,]*nofail/g)).toHaveLength(1);
      // Rerun the boot script, as a user might. It must not lose or duplicate anything.
      const before = host.read("/etc/fstab");
      expect(await boot(host, own, 20)).toMatchObject({ code: 0 });
      expect(host.read("/etc/fstab")).toBe(before);
      await host.powerOff();
    });

    test.each([
      ["a partition table", 446, `${"00020300830405060008000000100000".padEnd(128, "0")}55aa`],
      ["unrecognised data", 300_000, "01".repeat(64)],
    ])("the boot script does not modify a volume that holds %s", async (_what, at, bytes) => {
      explain();
      const volume = await harness.createVolume();
      volume.write(at, Buffer.from(bytes, "hex"));
      const before = volume.sha256();
      const host = await prepared(volume);
      await host.attach(volume);
      expect(await boot(host, volume, 5)).toEqual({
        code: 1,
        output: expect.stringMatching(/is neither empty nor a file system .*: left as it is/),
      });
      expect(volume.sha256()).toBe(before);
      await host.powerOff();
    });

    test("an interrupted installation continues at the next start, and a complete one is not repeated", async () => {
      explain();
      const volume = await harness.createVolume();
      const host = await prepared(volume);
      const agent = "amazon-ssm-agent.service";
      host.write(`/etc/systemd/system/${agent}`, "[Service]\nExecStart=sleep infinity\n");
      await host.outputOf("systemctl", "daemon-reload");
      await host.outputOf("systemctl", "start", agent);
      const agentPid = async () => host.outputOf("systemctl", "show", "--property=MainPID", agent);
      const sleeping = await agentPid();
      expect(await boot(host, volume, 1)).toMatchObject({ code: 1 });
      expect(await agentPid()).toBe(sleeping);
      await host.attach(volume);
      // Simulate a reboot by starting the boot unit.
      expect(await host.outputOf("systemctl", "is-enabled", "raft-lite-boot")).toBe("enabled\n");
      await host.outputOf("systemctl", "start", "raft-lite-boot");
      await until(
        "the node answers",
        async () => (await host.run("curl", "-sf", "http://127.0.0.1:8000/status")).code === 0,
      );
      await until("it is done", async () =>
        (await host.run("systemctl", "is-active", "raft-lite-boot")).output.startsWith("inactive"),
      );
      // The SSM agent must have been restarted, now that the instance's IAM role is available.
      expect(await agentPid()).not.toBe(sleeping);
      const { output: pid } = await host.run("systemctl", "show", "--property=MainPID", "raft-lite");
      await host.outputOf("systemctl", "start", "raft-lite-boot");
      expect(await host.outputOf("systemctl", "show", "--property=ConditionResult", "raft-lite-boot")).toBe(
        "ConditionResult=no\n",
      );
      expect((await host.run("systemctl", "show", "--property=MainPID", "raft-lite")).output).toBe(pid);
      await host.powerOff();
    });

    test("the installation resumes automatically once the instance's IAM role takes effect", async () => {
      explain();
      const volume = await harness.createVolume();
      const host = await prepared(volume);
      await host.attach(volume);
      harness.cloud.deny("s3");
      harness.cloud.deny("ssm");
      const [command = []] = host.commandsOf(harness.userData(node, volume));
      const running = host.spawn(harness.sandbox, "user data", ...command);
      await running.line(/could not be fetched, once more in \d s/);
      harness.cloud.allow("s3");
      await until("the secret is asked for", () =>
        harness.cloud.calls.some((call) => call.startsWith("ssm")),
      );
      harness.cloud.allow("ssm");
      // The installer may have stopped waiting for the node, but systemd keeps retrying.
      await running.ended();
      await until(
        "the node answers",
        async () => (await host.run("curl", "-sf", "http://127.0.0.1:8000/status")).code === 0,
      );
      await host.powerOff();
    });
  });

  describe("a host that is already installed", () => {
    let host: Host;
    let first: string;

    beforeAll(async () => {
      await harness.install(node, await harness.createVolume());
      ({ host } = node);
      first = harness.bundle.sha256;
    });

    const update = (bundle: BundleSource) => host.run("sh", "-c", installLine(bundle, "us-east-1"));
    const version = async () => (await host.outputOf("/opt/raft-lite/current/raft-lite", "--version")).trim();
    const releases = async () =>
      (await host.outputOf("ls", "-A", "/opt/raft-lite/releases")).trim().split("\n").sort();
    const answers = async () =>
      (await host.outputOf("curl", "-s", "http://127.0.0.1:8000/status")).startsWith('{"node":"A"');

    /** Builds a copy of the current bundle, with `change` applied to its program. */
    async function release(name: string, change: (program: string) => string): Promise<BundleSource> {
      const directory = join(harness.sandbox.directory, name);
      mkdirSync(directory);
      const archive = `${directory}.tar.gz`;
      writeFileSync(archive, (await loadBundle()).bytes);
      execFileSync("tar", ["-xzf", archive, "-C", directory]);
      const program = join(directory, "main.mjs");
      writeFileSync(program, change(readFileSync(program, "utf8")));
      execFileSync("tar", ["-czf", archive, "-C", directory, "."]);
      return harness.cloud.uploadWithNode({ ...(await loadBundle()), bytes: readFileSync(archive) });
    }

    const versioned = (name: string) =>
      release(name, (program) => program.replace(/(\bRELEASE = )"[^"]+"/, `$1"${name}"`));

    test("the node runs on its release's own Node", async () => {
      expect(await host.outputOf("readlink", `/proc/${await node.mainPid()}/exe`)).toBe(
        `/opt/raft-lite/releases/${first}/node\n`,
      );
    });

    test("an update keeps the previous release, and the host can roll back to it", async () => {
      explain();
      const { raft } = await node.status();
      const [second, third] = [await versioned("2.0.0"), await versioned("3.0.0")];
      expect(await update(second)).toEqual({
        code: 0,
        output: expect.stringContaining("raft-lite: 2.0.0 is running"),
      });
      expect([await version(), await answers()]).toEqual(["2.0.0", true]);
      expect(await releases()).toEqual([first, second.sha256].sort());
      expect(await update(third)).toMatchObject({ code: 0 });
      expect([await version(), await releases()]).toEqual(["3.0.0", [second.sha256, third.sha256].sort()]);
      // A release that is still on disk is not downloaded again.
      const calls = harness.cloud.calls.filter((call) => call.startsWith("s3")).length;
      expect(await update(second)).toMatchObject({ code: 0 });
      expect(harness.cloud.calls.filter((call) => call.startsWith("s3"))).toHaveLength(calls);
      expect([await version(), await releases()]).toEqual(["2.0.0", [second.sha256, third.sha256].sort()]);
      // Repeating an update is idempotent.
      expect(await update(second)).toMatchObject({ code: 0 });
      expect([await version(), await releases()]).toEqual(["2.0.0", [second.sha256, third.sha256].sort()]);
      expect((await node.status()).raft.storeId).toBe(raft.storeId);
    });

    /** Runs `action`, and checks that the node keeps running with the same pid and release. */
    async function untouched(action: () => Promise<Outcome>): Promise<Outcome> {
      const picture = async () => [await node.mainPid(), await version(), await releases(), await answers()];
      const before = await picture();
      const outcome = await action();
      expect(await picture()).toEqual(before);
      return outcome;
    }

    test("an update leaves the node running if the new bundle cannot be fetched, has the wrong hash or cannot run", async () => {
      explain();
      const good = await versioned("4.0.0");
      harness.cloud.deny("s3");
      const short = (bundle: BundleSource) =>
        host.run("env", "RAFT_PATIENCE_SECONDS=3", "sh", "-c", installLine(bundle, "us-east-1"));
      expect(await untouched(() => short(good))).toEqual({
        code: 1,
        output: expect.stringMatching(/AccessDenied[\s\S]* cannot be fetched: .* s3:GetObject/),
      });
      harness.cloud.allow("s3");
      const other = harness.cloud.upload(Buffer.from("another file"), "0".repeat(64));
      expect(await untouched(() => update(other))).toEqual({
        code: 1,
        output: expect.stringMatching(/is not the file with SHA-256 0{64}: nothing of it is used/),
      });
      const broken = await release("broken", () => "throw new Error('no program');");
      const process = await node.mainPid();
      expect(await update(broken)).toEqual({
        code: 1,
        output: expect.stringMatching(/does not run under .*: nothing was changed\n$/),
      });
      expect([await node.mainPid(), await version(), await answers()]).toEqual([process, "2.0.0", true]);
    });

    test("an update rolls back if the new release starts but never responds", async () => {
      explain();
      const mute = await release("mute", (program) =>
        program.replace(
          /^/,
          'if (process.argv[2] === "node") await new Promise((resolve) => setTimeout(resolve, 1e9));\n',
        ),
      );
      const { code, output } = await host.run(
        "env",
        "RAFT_PATIENCE_SECONDS=5",
        "sh",
        "-c",
        installLine(mute, "us-east-1"),
      );
      expect([code, output]).toEqual([
        1,
        expect.stringMatching(/is not responding on port 8000: rolling back to /),
      ]);
      expect(output).toMatch(/was not installed; the previous release is running\n$/);
      expect([await version(), await answers()]).toEqual(["2.0.0", true]);
    });

    test("the node restarts with its previous secret if Parameter Store denies access", async () => {
      explain();
      harness.cloud.deny("ssm");
      await host.outputOf("systemctl", "restart", "raft-lite");
      await until("it says so", () =>
        node.lines.some((line) => line.includes("using the secret from the last start")),
      );
      await until("it answers", answers);
      // Without a cached secret, the node fails to start and logs what is missing. systemd keeps retrying.
      await host.outputOf("rm", "/run/raft-lite/secret");
      expect((await host.run("systemctl", "restart", "raft-lite")).code).not.toBe(0);
      await until("it says so", () =>
        node.lines.some((line) => line.includes("must allow ssm:GetParameter on it")),
      );
      harness.cloud.allow("ssm");
      await until("it answers", answers);
    });

    test("the node does not start, and writes nothing, if its data volume is not mounted", async () => {
      explain();
      await host.outputOf("systemctl", "stop", "raft-lite");
      await host.outputOf("umount", "/var/lib/raft-lite");
      host.write("/etc/fstab", "");
      await host.outputOf("systemctl", "daemon-reload");
      await host.outputOf("install", "-d", "-m", "0700", "-o", "raft-lite", "/var/lib/raft-lite/node");
      expect((await host.run("systemctl", "start", "raft-lite")).code).not.toBe(0);
      expect(await host.outputOf("ls", "-A", "/var/lib/raft-lite/node")).toBe("");
    });
  });
});
