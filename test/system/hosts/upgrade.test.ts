import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { RELEASE } from "../../../shared/release.ts";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";
import { NODE_24 } from "../../support/stock-node.ts";
import { releasesMissing, unpackCommit } from "../compat/support/release.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { OPERATOR, Region } from "./support/region.ts";

const LONG_MS = 300_000;
const RELEASE_0_13 = "a65e1bfdcca72220099c35074de7b98f8f1eab89";
const IDS = ["A", "B", "C"];
const ON_OLD = `0.13.0 on v${NODE_24}`;
const ON_NEW = `${RELEASE} on ${process.version}`;

/** Unpacks release 0.13 with what it needs to build its bundle. Returns its launcher. */
function oldProgram(folder: string): string {
  unpackCommit(RELEASE_0_13, folder);
  const input = execFileSync("git", ["archive", RELEASE_0_13, "scripts", "LICENSE"], { cwd: CHECKOUT });
  execFileSync("tar", ["-x", "-C", folder], { input });
  return join(folder, "bin/raft-lite.js");
}

test.skipIf(whyNoHosts() !== null || releasesMissing !== null).for(["--auth", "--no-auth"])(
  "a cluster that 0.13 created with %s moves from Node 24 to this release on Node 26, and back, with all its data",
  { timeout: 4 * LONG_MS },
  async (auth, { sandbox }) => {
    const region = await Region.open(sandbox);
    const [present, old] = [region.program, oldProgram(sandbox.folder("old"))];
    async function cli(line: string, { program = present, code = 0 } = {}): Promise<string> {
      region.program = program;
      const running = region.cli(...line.split(" "));
      expect((await running.ended(LONG_MS)).code, running.transcript()).toBe(code);
      return code === 0 ? running.stdout : running.stderr;
    }
    /** Runs a shell command on each node's instance. `$pid` is the node's process. */
    const onEach = (command: string) =>
      Promise.all(
        IDS.map(async (id) => {
          const script = `pid=$(systemctl show --property=MainPID --value raft-lite); ${command}`;
          return (await (await region.hostOf(id)).outputOf("sh", "-ec", script)).trim();
        }),
      );
    const versions = () =>
      onEach("echo $(/opt/raft-lite/current/raft-lite --version) on $(/proc/$pid/exe --version)");

    const up = await cli(`ec2 up ${auth} --yes --json --client-cidr ${OPERATOR}`, { program: old });
    const urls = (JSON.parse(up).nodes as { url: string }[]).map(({ url }) => url);
    const [ca, token] = ["ca", "token"].map((name) => join(sandbox.directory, name));
    writeFileSync(ca!, await cli("ec2 ca"));
    if (auth === "--auth") writeFileSync(token!, await cli("ec2 token"));
    const call = (line: string) =>
      cli(`${line} --url ${urls.join()} --ca ${ca}${auth === "--auth" ? ` --token-file ${token}` : ""}`);
    const written: string[] = [];
    /** Expects these versions and all earlier writes, and writes once more. */
    async function expectStage(name: string, running: string): Promise<void> {
      expect(await versions(), name).toEqual([running, running, running]);
      await call(`kv put ${name} ${name}`);
      written.push(name);
      const rows = JSON.parse(await call("kv export")) as { key: string; value: string }[];
      expect(rows.map(({ key, value }) => [key, atob(value)])).toEqual(
        written.toSorted().map((one) => [one, one]),
      );
    }
    await expectStage("created", ON_OLD);

    const path = `/${process.version}/node-${process.version}-linux-${process.arch}.tar.gz`;
    const tarball = region.mirror.files.get(path)!;
    const state = async () => [
      await onEach("echo $pid"),
      [...region.model.s3.buckets.values()].flatMap(({ objects }) => [...objects.keys()]),
      region.model.ssm.parameters.get("/raft-lite/raft-lite/cluster")!.value,
    ];
    const before = await state();
    region.mirror.files.set(path, tarball.slice(0, -1));
    expect(await cli("ec2 update --yes", { code: 1 })).toMatch(
      /^raft-lite: .* does not have the checksum .*\n$/,
    );
    expect(await state()).toEqual(before);
    region.mirror.files.set(path, tarball);

    await onEach("mv /usr/lib/*/libatomic.so.1* /srv");
    await cli("ec2 update --yes");
    await expectStage("updated", ON_NEW);
    await call("kv check");

    region.mirror.files.clear();
    // This instance never has Node 24 before the rollback.
    await cli("ec2 replace B --yes", { program: auth === "--auth" ? present : old });
    await expectStage("replaced", ON_NEW);
    await cli("ec2 update --rollback --yes");
    await expectStage("rolled-back", ON_OLD);
    await cli("ec2 replace C --yes");
    await expectStage("replaced-again", ON_OLD);
    await call("kv check");
  },
);
