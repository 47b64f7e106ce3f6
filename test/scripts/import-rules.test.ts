import { describe, expect, test } from "vitest";
import { refusedImports } from "../../scripts/import-rules.ts";

const value = (specifier: string) => `import { a } from "${specifier}";`;
const type = (specifier: string) => `import type { A } from "${specifier}";`;

describe("allowed imports", () => {
  test.each([
    ["shared/raft/raft.ts", value("./quorum.ts")],
    ["shared/raft/quorum/joint.ts", value("../types.ts")],
    ["shared/raft/raft.ts", value("../errors.ts")],
    ["shared/storage/log.ts", value("../raft/types.ts")],
    ["shared/store/key-value-store.ts", value("../storage/entry.ts")],
    ["shared/store/key-value-store.ts", value("../raft/types.ts")],
    ["shared/store/key-value-store.ts", type("../replica/state-machine/state-machine.ts")],
    ["shared/node/node.ts", value("../storage/log.ts")],
    ["shared/replica/state.ts", value("../raft/raft.ts")],
    ["shared/http/handler.ts", value("../node/node.ts")],
    ["shared/http/handler.ts", value("../store/store.ts")],
    ["shared/http/handler.ts", value("../storage/entry.ts")],
    ["shared/http/handler.ts", value("../raft/types.ts")],
    ["shared/http/handler.ts", value("itty-router")],
    ["shared/client/client.ts", value("../protocol/ids.ts")],
    ["shared/text/printable.ts", value("../errors.ts")],
    ["exports/main.ts", value("../shared/client/client.ts")],
    ["exports/node-host.ts", value("../ec2-node/start-node.ts")],
    ["exports/sim.ts", value("../sim/simulate.ts")],
    ["exports/worker.ts", value("../worker/durable-object/create-raft-object.ts")],
    ["examples/tally.ts", value("raft-lite/node-host")],
    ["examples/worker/main.ts", value("cloudflare:workers")],
    ["examples/worker/main.ts", value("../tally.ts")],
    ["ec2-node/host.ts", value("../shared/http/handler.ts")],
    ["ec2-node/host.ts", value("node:fs")],
    ["cli/main.ts", value("commander")],
    ["cli/main.ts", value("../ec2-node/run-node.ts")],
    ["cli/ec2/aws/clients.ts", value("@aws-sdk/client-ec2")],
    ["cli/ec2/aws/clients.ts", value("../../support/terminal/text-table.ts")],
    ["cli/commands/ec2-flags.ts", value("../ec2/plan/names.ts")],
    ["worker/main.ts", value("../shared/http/handler.ts")],
    ["worker/main.ts", value("cloudflare:workers")],
    ["sim/main.ts", value("../shared/node/node.ts")],
    ["sim/main.ts", value("node:sqlite")],
    ["bin/raft-lite.js", `await import("../cli/main.ts");\n`],
    ["test/sim/judge.test.ts", value("../../sim/judge.ts")],
    ["vitest.config.ts", value("vitest/config")],
  ])("the import check allows this import in %s: %s", (file, source) => {
    expect(refusedImports(file, source)).toEqual([]);
  });
});

describe("forbidden imports", () => {
  test.each([
    // Running a node must not need the AWS SDK.
    ["ec2-node/host.ts", value("@aws-sdk/client-ec2"), "ec2-node may not import @aws-sdk/client-ec2"],
    ["cli/main.ts", value("@aws-sdk/client-ec2"), "cli may not import @aws-sdk/client-ec2"],
    // The library must not depend on command-line code.
    [
      "ec2-node/run-node.ts",
      type("../cli/support/arguments/program.ts"),
      "ec2-node may not import cli/support/arguments/program.ts",
    ],
    ["ec2-node/run-node.ts", value("commander"), "ec2-node may not import commander"],
    ["exports/node-host.ts", value("../cli/main.ts"), "exports may not import cli/main.ts"],
    // The Raft algorithm in shared/raft must not import the other layers.
    ["shared/raft/raft.ts", value("../storage/log.ts"), "shared/raft may not import shared/storage/log.ts"],
    [
      "shared/raft/raft.ts",
      type("../replica/ports.ts"),
      "shared/raft may not import shared/replica/ports.ts",
    ],
    ["shared/raft/raft.ts", value("itty-router"), "shared/raft may not import itty-router"],
    ["shared/raft/quorum/joint.ts", value("../../store/store.ts"), "may not import shared/store/store.ts"],
    // Each layer of shared/ imports only lower layers.
    ["shared/storage/log.ts", value("../replica/ports.ts"), "may not import shared/replica/ports.ts"],
    ["shared/storage/log.ts", value("../store/store.ts"), "may not import shared/store/store.ts"],
    ["shared/store/key-value-store.ts", value("../node/node.ts"), "may not import shared/node/node.ts"],
    ["shared/node/node.ts", value("../store/store.ts"), "may not import shared/store/store.ts"],
    ["shared/node/node.ts", type("../http/handler.ts"), "may not import shared/http/handler.ts"],
    ["shared/http/handler.ts", value("../client/client.ts"), "may not import shared/client/client.ts"],
    ["shared/client/client.ts", type("../http/replies.ts"), "may not import shared/http/replies.ts"],
    ["shared/client/client.ts", type("../node/node.ts"), "may not import shared/node/node.ts"],
    ["shared/errors.ts", value("./raft/types.ts"), "may not import shared/raft/types.ts"],
    ["shared/util/json.ts", value("../raft/types.ts"), "may not import shared/raft/types.ts"],
    ["shared/recording/recorder.ts", value("../replica/ports.ts"), "may import only types from"],
    ["shared/recording/recorder.ts", `import { type A } from "../replica/ports.ts";\n`, "only types from"],
    ...[
      ["replica", "peers membership health store programs node"],
      ["peers", "membership health store programs node"],
      ["membership", "health store programs node"],
      ["health", "store programs node"],
      ["store", "peers membership health programs"],
      ["programs", "peers membership health store"],
    ].flatMap(([room, others]) =>
      others!.split(" ").map((other) => [`shared/${room}/a.ts`, type(`../${other}/b.ts`), "may not import"]),
    ),
    ["shared/membership/reconciler.ts", type("../raft/raft.ts"), "only shared/replica may drive"],
    ["shared/attic/old.ts", value("../raft/types.ts"), "lies in no layer"],
    ["shared/node/node.ts", type("../programs/state-form.ts"), "may not import shared/programs"],
    ["shared/programs/state-form.ts", type("../node/node.ts"), "may not import shared/node/node.ts"],
    ["cli/ec2/commands/up.ts", value("../bundle/this-instance.ts"), "may not import"],
    // shared/ must run on every platform, so it may not import platform-specific modules.
    ...[
      "raft/raft.ts",
      "storage/log.ts",
      "store/key-value-store.ts",
      "node/node.ts",
      "http/handler.ts",
      "client/client.ts",
    ]
      .map((file) => `shared/${file}`)
      .flatMap((file) => [
        [file, value("node:fs"), "may not import node:fs"],
        [file, value("cloudflare:workers"), "may not import cloudflare:workers"],
        [file, type("../../ec2-node/disk/storage.ts"), "may not import ec2-node/disk/storage.ts"],
        [file, type("../../worker/node.ts"), "may not import worker/node.ts"],
        [file, type("../../sim/clock.ts"), "may not import sim/clock.ts"],
      ]),
    // The package's entries only re-export, no internal module imports them, and examples import nothing else.
    ["exports/main.ts", value("itty-router"), "may not import itty-router"],
    ["shared/node/node.ts", type("../../exports/node.ts"), "may not import exports/node.ts"],
    ["ec2-node/host.ts", value("../exports/node-host.ts"), "may not import exports/node-host.ts"],
    ["ec2-node/host.ts", value("../examples/tally.ts"), "may not import examples/tally.ts"],
    ["examples/tally.ts", value("../shared/node/node.ts"), "may not import shared/node/node.ts"],
    ["examples/tally.ts", value("../exports/main.ts"), "may not import exports/main.ts"],
    ["examples/tally.ts", value("cloudflare:workers"), "may not import cloudflare:workers"],
    ["examples/worker/main.ts", value("../../worker/main.ts"), "may not import worker/main.ts"],
    ["examples/tally.ts", value("srvx"), "may not import srvx"],
    // The hosts do not import one another, and only tests import the simulator.
    ["ec2-node/host.ts", value("../worker/node.ts"), "may not import worker/node.ts"],
    ["ec2-node/host.ts", value("../sim/main.ts"), "may not import sim/main.ts"],
    ["ec2-node/host.ts", value("cloudflare:workers"), "may not import cloudflare:workers"],
    ["worker/main.ts", value("../ec2-node/disk/storage.ts"), "may not import ec2-node/disk/storage.ts"],
    ["worker/main.ts", value("node:fs"), "may not import node:fs"],
    ["sim/main.ts", value("../ec2-node/disk/storage.ts"), "may not import ec2-node/disk/storage.ts"],
    ["sim/main.ts", value("../test/helpers.ts"), "may not import test/helpers.ts"],
  ])("the import check rejects this import in %s: %s", (file, source, reason) => {
    expect(refusedImports(file!, source!)).toEqual([expect.stringContaining(reason!)]);
  });
});

describe("every import syntax is checked", () => {
  test.each([
    `import "../node/node.ts";`,
    `export { a } from "../node/node.ts";`,
    `export * from "../node/node.ts";`,
    `export type { A } from "../node/node.ts";`,
    `await import("../node/node.ts");`,
    `type A = import("../node/node.ts").A;`,
  ])("the import check detects a forbidden import written as %s", (source) => {
    expect(refusedImports("shared/raft/raft.ts", source)).toHaveLength(1);
  });

  test("a computed import is refused in folders with restricted imports", () => {
    expect(refusedImports("shared/http/handler.ts", "await import(name);")).toHaveLength(1);
    expect(refusedImports("ec2-node/host.ts", "await import(name);")).toEqual([]);
  });

  test("import text in a comment or a string is ignored", () => {
    const source = `// import { a } from "node:fs";\nconst b = 'import { a } from "node:fs"';\n`;
    expect(refusedImports("shared/raft/raft.ts", source)).toEqual([]);
  });

  test("a forbidden import is reported with its file and line", () => {
    expect(refusedImports("shared/raft/raft.ts", `\n\n${value("node:fs")}`)).toEqual([
      "shared/raft/raft.ts:3: shared/raft may not import node:fs",
    ]);
  });
});

describe("imports and files outside all layers are rejected", () => {
  test.each([
    ["shared/raft/raft.ts", value("/etc/passwd.ts"), "absolute import"],
    ["shared/raft/raft.ts", value("../../../elsewhere.ts"), "out of the repository"],
    ["attic/old.ts", value("./a.ts"), "lies in no layer"],
  ])("the import check rejects a path outside all layers in %s: %s", (file, source, reason) => {
    expect(refusedImports(file, source)).toEqual([expect.stringContaining(reason)]);
  });
});
