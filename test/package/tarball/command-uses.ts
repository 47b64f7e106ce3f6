import { X509Certificate } from "node:crypto";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { Moto } from "../../cli/ec2/support/moto.ts";
import { contents, WHOLE } from "../../cli/ec2/support/moto-contents.ts";
import { call } from "../../support/process/http.ts";
import { CHECKOUT } from "../../support/process/sandbox.ts";
import { until } from "../../support/until.ts";
import type { InstalledCommand } from "./installed-command.ts";

/** A use of some commands of the installed package. A bundler can break each of them, although its sources work. */
export interface CommandUse {
  readonly name: string;
  readonly commands: readonly string[];
  run(raftLite: InstalledCommand): Promise<void>;
}

export async function runUse(use: CommandUse, raftLite: InstalledCommand): Promise<void> {
  await use.run(raftLite);
  expect(use.commands.filter((command) => !raftLite.hasRun(command))).toEqual([]);
}

/** The uses that together take only a few seconds. */
export const QUICK_USES: readonly CommandUse[] = [
  {
    name: "a cluster is started, used, given injected faults, shrunk and verified",
    commands: [
      "start",
      "command",
      "status",
      "health",
      "members",
      "lock",
      "chaos",
      "members transfer",
      "members remove",
      "verify",
    ],
    async run(raftLite) {
      const [port] = await raftLite.sandbox.ports(3);
      const url = `http://127.0.0.1:${port}`;
      const cluster = raftLite.start(["start", "--port", String(port), "--data-dir", "data"]);
      await until("two nodes follow", () => cluster.count(/\] Follows /) >= 2);
      expect(await raftLite.run(["command", "SET x=5", "--url", url])).toContain("OK");
      expect(await raftLite.run(["status", url])).toMatch(/^A +(Leader|Follower) /m);
      expect(await raftLite.run(["health", "--url", url])).toContain("A is healthy");
      expect((await raftLite.run(["members", url])).match(/^[ABC] +voter /gm)).toHaveLength(3);
      expect(await raftLite.run(["lock", "job", "--url", url, "--", "echo", "inside"])).toBe("inside\n");
      const page = await fetch(url, { headers: { accept: "text/html" } });
      expect(await page.text()).toContain("<title>Raft Lite</title>");
      await raftLite.run(["members", "transfer", "A", "--url", url]);
      expect(await raftLite.run(["status", url])).toMatch(/^A +Leader /m);
      await raftLite.run(["members", "remove", "C", "--url", url]);
      await raftLite.run(["chaos", "crash", "B", "--url", url]);
      await cluster.line("[Node B] Crashed on request (kill -9)");
      cluster.signal("SIGTERM");
      expect((await cluster.ended()).code).toBe(0);
      expect(await raftLite.run(["verify", "data"])).toContain("Accepted: 3 recordings");
    },
  },
  {
    name: "a key is written, watched, exported, deleted and imported",
    commands: [
      ...["kv", "kv check", "kv du", "locks", "locks release"],
      ...["get", "put", "list", "delete", "watch", "export", "import"].map((name) => `kv ${name}`),
    ],
    async run(raftLite) {
      const [port] = await raftLite.sandbox.ports(1);
      const env = { RAFT_ADDRESS: `http://127.0.0.1:${port}` };
      const kv = (line: string) => raftLite.run(["kv", ...line.split(" ")], env);
      const node = raftLite.start(["node", "--id", "A", "--host", "127.0.0.1", "--port", `${port}`]);
      await node.line(/Became Leader/);
      const watch = raftLite.start(["kv", "watch", "color", "--json"], env);
      // The watch may begin after any of these puts, and a put of the same value is no change.
      await until("the watch prints a change", async () => {
        await kv("put color red");
        await kv("put color blue");
        return watch.stdout.includes('"Key":"color"');
      });
      writeFileSync(join(raftLite.sandbox.directory, "keys.json"), await kv("export"));
      await kv("delete color");
      expect(await kv("list")).toBe("");
      await kv("import keys.json");
      expect(await kv("get color")).toBe("blue");
      await kv("put app/size 12");
      expect(await kv("du")).toContain("app/");
      await kv("check");
      expect(JSON.parse(await raftLite.run(["locks", "--json"], env))).toEqual([]);
      expect(await raftLite.run(["locks", "release", "job"], env, 3)).toContain("job");
    },
  },
  {
    name: "a node with TLS is backed up and restored",
    commands: ["certs", "node", "backup", "restore"],
    async run(raftLite) {
      const [port] = await raftLite.sandbox.ports(1);
      const node = (id: string) => [
        "node",
        "--id",
        id,
        "--data-dir",
        id,
        "--host",
        "127.0.0.1",
        "--port",
        `${port}`,
      ];
      await raftLite.run(["certs", "tls", "--hosts", "127.0.0.1"]);
      const first = raftLite.start([
        ...node("A"),
        "--tls-cert",
        "tls/node.pem",
        "--tls-key",
        "tls/node-key.pem",
      ]);
      await first.line(/Became Leader/);
      const there = ["--url", `https://127.0.0.1:${port}`, "--ca", "tls/ca.pem"];
      await raftLite.run(["command", "SET x=5", ...there]);
      await raftLite.run(["backup", "saved", ...there]);
      first.signal("SIGTERM");
      await first.ended();
      await raftLite.run(["restore", "saved", "--data-dir", "R", "--id", "R", "--port", `${port}`]);
      raftLite.start(node("R"));
      const read = () => call(`http://127.0.0.1:${port}/v1/kv/x?raw`);
      await until("the restored node has the value", async () => (await read()).text === "5");
    },
  },
  {
    name: "`service` generates a systemd unit from the EC2 unit",
    commands: ["service"],
    async run(raftLite) {
      expect(await raftLite.run(["service", "--id", "A"])).toMatch(/^NoNewPrivileges=/m);
    },
  },
];

export const LAB_USES: readonly CommandUse[] = [
  {
    name: "the lab passes on processes",
    commands: ["lab"],
    run: (raftLite) => passesLab(raftLite, []),
  },
  {
    name: "the lab passes on Durable Objects",
    commands: ["lab"],
    run(raftLite) {
      const modules = join(raftLite.sandbox.directory, "node_modules");
      mkdirSync(modules);
      symlinkSync(join(CHECKOUT, "node_modules/wrangler"), join(modules, "wrangler"));
      return passesLab(raftLite, ["--edge"]);
    },
  },
];

async function passesLab(raftLite: InstalledCommand, flags: readonly string[]): Promise<void> {
  expect(await raftLite.run(["lab", "--json", ...flags])).toContain('"verdict":"passed"');
  const report = readFileSync(join(raftLite.sandbox.directory, "lab-report/report.html"), "utf8");
  expect(report).toContain("<svg");
}

/** Needs moto. Its instances run nothing, so no node answers. */
export const EC2_USE: CommandUse = {
  name: "a cluster on an emulator of AWS is created, maintained and destroyed",
  commands: [
    "ec2",
    ...["doctor", "up", "status", "ca", "command", "logs", "stop", "start", "lab"].map(
      (name) => `ec2 ${name}`,
    ),
    ...["token", "authorize", "update", "replace", "destroy"].map((name) => `ec2 ${name}`),
  ],
  async run(raftLite) {
    const moto = await Moto.start();
    raftLite.sandbox.atEnd(() => moto.stop());
    const { AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, NODEJS_ORG_MIRROR } =
      moto.env;
    const env = { AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, NODEJS_ORG_MIRROR };
    const ec2 = (line: string, exitCode = 0) => raftLite.run(["ec2", ...line.split(" ")], env, exitCode);
    expect(await ec2("doctor --policy")).toContain("123456789012");
    await ec2("up --yes --wait 0 --client-cidr 198.51.100.7/32");
    expect(await contents(AWS_ENDPOINT_URL!)).toEqual(WHOLE);
    expect(await ec2("status", 1)).toMatch(/^A +us-east-1\w +i-\w+ +running /m);
    expect(new X509Certificate(await ec2("ca")).subject).toContain("Raft Lite CA");
    expect(await ec2("token")).toMatch(/^[0-9a-f]{64}$/m);
    expect(await ec2("command GET x", 1)).toContain("no node is reachable");
    await ec2("logs --node A");
    expect(await ec2("stop A --force")).toContain("A is stopped");
    expect(await ec2("start Z", 2)).toContain("expected one of A, B, C");
    expect(await ec2("lab --yes", 1)).toContain("the lab needs three healthy nodes");
    expect(await ec2("update --yes --wait 0")).toContain("nothing to do");
    await ec2("replace B --yes --wait 0");
    expect(await contents(AWS_ENDPOINT_URL!)).toEqual(WHOLE);
    expect(await ec2("authorize --client-cidr 198.51.100.8/32")).toContain("198.51.100.8/32");
    await ec2("destroy --yes --delete-data");
    expect(await contents(AWS_ENDPOINT_URL!)).toEqual([]);
  },
};
