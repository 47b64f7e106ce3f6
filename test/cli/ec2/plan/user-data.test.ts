import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { parse } from "yaml";
import { KEEP_ID_FILE, NODE_IDS } from "../../../../cli/ec2/plan/names.ts";
import type { NodeLaunch } from "../../../../cli/ec2/plan/user-data.ts";
import { installLine, USER_DATA_LIMIT_BYTES, userData } from "../../../../cli/ec2/plan/user-data.ts";
import { RaftLiteError } from "../../../../shared/errors.ts";
import { IS_WINDOWS } from "../../../support/machine.ts";
import { hasTool } from "../../../support/process/find-tool.ts";
import type { CloudConfig } from "../support/launch.ts";
import { launchOf, SHA256 } from "../support/launch.ts";
import { runTool } from "../support/tool.ts";

const directory = mkdtempSync(join(tmpdir(), "raft-lite-user-data-"));
afterAll(() => rmSync(directory, { recursive: true }));

function configOf(launch: NodeLaunch): CloudConfig {
  const text = userData(launch);
  expect(text.split("\n")[0]).toBe("#cloud-config");
  return parse(text) as CloudConfig;
}

function contentOf(config: CloudConfig, path: string): string {
  return config.write_files.find((file) => file.path === path)?.content ?? "";
}

/** Returns the variables that a shell reads from an environment file with this content. */
function variablesOf(content: string): Record<string, string> {
  const file = join(directory, "node.env");
  writeFileSync(file, content);
  const { stdout } = spawnSync("env", ["-i", "bash", "-c", 'set -a; . "$0"; env', file], {
    encoding: "utf8",
  });
  const pairs = stdout
    .split("\n")
    .map((pair): [string, string] => [pair.slice(0, pair.indexOf("=")), pair.slice(pair.indexOf("=") + 1)]);
  return Object.fromEntries(pairs.filter(([name]) => /^(RAFT|AWS)_/.test(name)));
}

test.skipIf(IS_WINDOWS)("the user data sets the node's id, ports and peers", { tags: "long" }, () => {
  const content = contentOf(configOf(launchOf("B")), "/etc/raft-lite/node.env");
  const expected = {
    RAFT_CLUSTER: "abcdefghijklmnopqrstuvwx",
    RAFT_ID: "B",
    RAFT_PORT: "7000",
    RAFT_CLIENT_PORT: "8000",
    RAFT_PEERS: "A=http://172.31.100.10:7000,C=http://172.31.100.12:7000",
    RAFT_ADVERTISE: "http://203.0.113.10:8000",
    RAFT_VOLUME: "vol-0123456789abcdef0",
    RAFT_SECRET_PARAMETER: "/raft-lite/abcdefghijklmnopqrstuvwx/secret",
    AWS_REGION: "ap-southeast-2",
  };
  expect(variablesOf(content)).toEqual(expected);
  // systemd reads the file without shell expansion, so the literal values must be correct too.
  expect(
    Object.fromEntries(
      content
        .trim()
        .split("\n")
        .map((line) => line.split(/=(.*)/s).slice(0, 2)),
    ),
  ).toEqual(expected);
});

test.skipIf(IS_WINDOWS)(
  "the user data of a joining node sets --join and the advertised address",
  { tags: "long" },
  () => {
    const launched = (more: Partial<NodeLaunch>) =>
      variablesOf(contentOf(configOf({ ...launchOf("B"), ...more }), "/etc/raft-lite/node.env"));
    expect(launched({ joins: { replaces: "A" } })).toMatchObject({
      RAFT_PEERS_FLAG: "--join",
      RAFT_REPLACE_FLAG: "--replace=A",
      RAFT_ADVERTISE: "http://172.31.100.11:7000",
    });
    const member = launched({ isFounded: true });
    expect(member).toMatchObject({
      RAFT_PEERS_FLAG: "--join",
      RAFT_ADVERTISE: "http://203.0.113.10:8000",
    });
    expect(member.RAFT_REPLACE_FLAG).toBeUndefined();
  },
);

test("the user data passes `--keep-id` as a marker file that the node can delete, not as a flag in the systemd unit", () => {
  const usual = configOf({ ...launchOf("B"), isFounded: true });
  const asked = configOf({ ...launchOf("B"), isFounded: true, keepsId: true });
  expect([contentOf(usual, KEEP_ID_FILE), contentOf(asked, KEEP_ID_FILE)]).toEqual(["", "B\n"]);
  expect(asked.write_files.filter(({ path }) => path !== KEEP_ID_FILE)).toEqual(usual.write_files);
});

test.skipIf(IS_WINDOWS)(
  "a node without a public address advertises its private address",
  { tags: "long" },
  () => {
    const content = contentOf(configOf({ ...launchOf("B"), publicAddress: null }), "/etc/raft-lite/node.env");
    expect(variablesOf(content).RAFT_ADVERTISE).toBe("http://172.31.100.11:8000");
  },
);

test("the last step of the user data downloads the release bundle, identified by its hash", () => {
  const { bundle, region } = launchOf();
  const words = [bundle.bucket, `bundles/${SHA256}.tar.gz`, SHA256, "ap-southeast-2"];
  const config = configOf(launchOf());
  expect(config.runcmd).toEqual([["/opt/raft-lite/boot", ...words]]);
  expect(contentOf(config, "/opt/raft-lite/boot")).toMatch(/\n {2}until \/opt\/raft-lite\/fetch "\$@"; do\n/);
  expect(installLine(bundle, region)).toBe(`/opt/raft-lite/fetch ${words.join(" ")}`);
});

describe("the user data as a cloud-init document", () => {
  test("the user data has only keys that cloud-init knows", () => {
    for (const id of NODE_IDS) {
      const config = configOf(launchOf(id, 5));
      expect(Object.keys(config)).toEqual(["write_files", "runcmd"]);
      for (const file of config.write_files) {
        expect(Object.keys(file)).toEqual(["path", "permissions", "content"]);
        expect(file.permissions).toMatch(/^0[0-7]{3}$/);
        expect(file.content).toMatch(/\n$/);
      }
      for (const command of config.runcmd) for (const word of command) expect(typeof word).toBe("string");
    }
  });

  test.skipIf(IS_WINDOWS)("scripts embedded in the user data stay valid bash", { tags: "long" }, () => {
    const config = configOf(launchOf());
    for (const path of ["/opt/raft-lite/boot", "/opt/raft-lite/fetch"]) {
      const script = join(directory, "script");
      writeFileSync(script, contentOf(config, path));
      expect(runTool("bash", ["-n", script])).toEqual({ status: 0, output: "" });
      expect(contentOf(config, path)).toMatch(/^#!\/bin\/bash\n/);
    }
  });

  test.skipIf(!hasTool("cloud-init"))(
    "the user data passes cloud-init's schema check",
    { tags: "long" },
    () => {
      for (const launch of [launchOf("A", 5), launchOf()]) {
        const file = join(directory, "user-data");
        writeFileSync(file, userData(launch));
        const { status, output } = runTool("cloud-init", ["schema", "--config-file", file]);
        expect([status, output]).toEqual([0, expect.stringMatching(/^Valid (cloud-config|schema)/)]);
      }
    },
  );
});

describe("the size of the user data", () => {
  test("the user data stays under half of EC2's limit with five nodes and the longest names", () => {
    const size = Buffer.byteLength(userData(launchOf("A", 5)));
    expect(size).toBeLessThan(USER_DATA_LIMIT_BYTES / 2);
  });

  test("user data above EC2's size limit is rejected", () => {
    const launch = { ...launchOf(), cluster: "x".repeat(USER_DATA_LIMIT_BYTES) };
    expect(() => userData(launch)).toThrow(
      expect.objectContaining({
        code: "user-data-too-large",
        message: expect.stringMatching(/node A is \d+ bytes, but the EC2 limit is 16384/),
      }),
    );
  });
});

describe("a value that a shell would change is refused", () => {
  test.each<[string, Partial<NodeLaunch>]>([
    ["a space", { cluster: "a b" }],
    ["a quote", { cluster: 'a"b' }],
    ["a dollar sign", { secretParameter: "/raft-lite/$(id)/secret" }],
    ["a newline", { region: "us-east-1\nRAFT_ID=B" }],
    ["a semicolon", { bundle: { ...launchOf().bundle, bucket: "a;reboot" } }],
    ["nothing", { volumeId: "" }],
  ])("the user data rejects a value that is unsafe in a shell: %s", (_what, change) => {
    expect(() => userData({ ...launchOf(), ...change })).toThrow(RaftLiteError);
    expect(() => userData({ ...launchOf(), ...change })).toThrow(
      expect.objectContaining({ code: "bad-user-data" }),
    );
  });

  test("the install command of `ec2 update` rejects a value that is unsafe in a shell", () => {
    expect(() => installLine({ ...launchOf().bundle, bucket: "a b" }, "us-east-1")).toThrow(
      /^bucket: "a b" cannot/,
    );
  });
});
