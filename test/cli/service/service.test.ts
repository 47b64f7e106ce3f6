import { chmodSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { expect, vi } from "vitest";
import { serviceCommand } from "../../../cli/commands/service-command.ts";
import { test as anywhere } from "../../support/process/sandbox-test.ts";
import { canAnalyzeUnits, runTool } from "../ec2/support/tool.ts";

/** These tests run only on Linux, because a systemd unit is generated from the machine's paths, users and tools. */
const test = process.platform === "linux" ? anywhere : anywhere.skip;

function service(...flags: string[]): { readonly unit: string; readonly said: string } {
  const spies = [process.stdout, process.stderr].map((stream) =>
    vi.spyOn(stream, "write").mockReturnValue(true),
  );
  try {
    serviceCommand()
      .exitOverride()
      .parse(["--id", "A", "--user", "nobody", ...flags], { from: "user" });
    const [unit = "", said = ""] = spies.map(({ mock }) => mock.calls.join(""));
    return { unit, said };
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
}

test("the systemd unit passes the given flags to the node, with an absolute data directory", () => {
  const { unit } = service("--peers", "b:8000", "--peers", "c:8000", "--verbose", "--trace", "off");
  expect(unit.replaceAll('"', "")).toContain(
    ` node --id A --peers b:8000 --peers c:8000 --data-dir ${resolve(".raft-lite/A")} --trace off --verbose\n`,
  );
  expect(unit).not.toMatch(/RemoveIPC|\/opt\/raft-lite\/current|EnvironmentFile/);
});

test("the unit's audit log goes to the journal or the data directory, where the service can write", () => {
  expect(service("--audit-log", "-").unit).toContain(" --audit-log -\n");
  expect(service("--audit-log", ".raft-lite/A/audit.log").unit).toContain(resolve(".raft-lite/A/audit.log"));
  expect(() => service("--audit-log", "/var/log/audit.log")).toThrow(/only to its data directory/);
});

anywhere.skipIf(!canAnalyzeUnits())(
  "the unit's exposure score in `systemd-analyze security` is within the threshold",
  { tags: "long" },
  ({ sandbox }) => {
    const file = join(sandbox.directory, "a.service");
    writeFileSync(file, service("--user", "raft-lite", "--data-dir", "/home/ann/data").unit);
    expect(runTool("systemd-analyze", ["security", "--offline=1", "--threshold=15", file]).status).toBe(0);
  },
);

test("`service` warns of paths that the unit's user cannot access, follows symlinks, and prints no secret", {
  tags: "long",
}, ({ sandbox }) => {
  const [live, archive, data] = [sandbox.folder("live"), sandbox.folder("archive"), sandbox.folder("data")];
  writeFileSync(join(archive, "secret"), "swordfish", { mode: 0o600 });
  symlinkSync(join(archive, "secret"), join(live, "secret"));
  chmodSync(archive, 0o700);
  const { unit, said } = service("--secret-file", join(live, "secret"), "--data-dir", data);
  expect(said).toContain(`cannot access ${realpathSync(archive)};`);
  expect(said).toContain(`cannot write to ${data};`);
  expect(said).toContain(`chmod g+r ${live}/secret`);
  expect(unit + said).not.toContain("swordfish");
});

test("`service` warns if the data is in a temporary directory", () => {
  expect(service("--data-dir", "/var/tmp/raft-a").said).toContain(
    "/var/tmp/raft-a is in a temporary directory",
  );
});

test.for([
  ["--client-port", "443", "runs unprivileged"],
  ["--data-dir", "/dev/shm/a", "on a regular file system"],
  ["--data-dir", "a\nb", "control characters"],
  ["--user", "a b", "not a valid user name"],
  ["--replace", "B", "needs --join"],
] as const)("`service` rejects %s %j", ([flag, value, reason]) => {
  expect(() => service(flag, value)).toThrow(reason);
});

test("`service` rejects RAFT_SECRET, because the node in the systemd unit would run without that secret", () => {
  vi.stubEnv("RAFT_SECRET", "swordfish");
  expect(() => service()).toThrow("pass --secret-file");
});

test("`service` rejects `--replace` with the node's own id, because systemd would pass the flag at every restart", () => {
  expect(() => service("--join", "10.0.0.2:8000", "--replace", "A")).toThrow("run the node command once");
});
