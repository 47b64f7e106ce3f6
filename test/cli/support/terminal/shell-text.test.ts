import { join } from "node:path";
import { expect, vi } from "vitest";
import { certsCommand } from "../../../../cli/commands/certs-command.ts";
import {
  firstWriteLines,
  quoted,
  quotedForWindows,
  removalLine,
} from "../../../../cli/support/terminal/shell-text.ts";
import { test } from "../../../support/process/sandbox-test.ts";

test.for([
  ["a,b", '"a,b"'],
  ["@a", '"@a"'],
  ["50%", '"50%"'],
  ["a %PATH% b", '"a "%"PATH"%" b"'],
  ['a"b&c', '"a""b&c"'],
  ["", '""'],
] as const)("%j is quoted as %s for cmd.exe", ([word, text]) => {
  expect(quotedForWindows(word)).toBe(text);
});

test.for([
  ["linux", ".raft-lite", "rm -r .raft-lite"],
  ["linux", "my project/state", "rm -r 'my project/state'"],
  ["linux", "-f", "rm -r ./-f"],
  ["darwin", "=ls", "rm -r '=ls'"],
  ["win32", "a/b", "cmd /c rmdir /s /q a\\b"],
  ["win32", "C:\\my project", 'cmd /c rmdir /s /q "C:\\my project"'],
  // These names get no `cmd /c` prefix, because in PowerShell that form would delete the directory `a` instead.
  ["win32", "a,b", 'rmdir /s /q "a,b"'],
  ["win32", "a$b", 'rmdir /s /q "a$b"'],
] as const)(
  "on %s, the suggested command to delete the directory %s is %s",
  ([platform, directory, line]) => {
    expect(removalLine(directory, platform)).toBe(line);
  },
);

test("the example command for a first write is quoted correctly for POSIX shells, cmd.exe and PowerShell", () => {
  const options = { caFile: "my ca.pem", raftLite: "npx raft-lite" };
  expect(firstWriteLines("https://[::1]:8000", options, "darwin")).toEqual([
    `curl -X POST 'https://[::1]:8000/command' -d '{"cmd":"SET x=5"}' --cacert 'my ca.pem'`,
  ]);
  expect(firstWriteLines("https://a:8000", options, "win32")).toEqual([
    'curl -X POST https://a:8000/command -d "{\\"cmd\\":\\"SET x=5\\"}" --cacert "my ca.pem"',
    'or in PowerShell: npx raft-lite command "SET x=5" --url https://a:8000 --ca "my ca.pem"',
  ]);
});

test("`certs` quotes the paths in the flags that it prints", async ({ sandbox }) => {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  const directory = sandbox.folder("my certs");
  await certsCommand().parseAsync([directory, "--hosts", "a"], { from: "user" });
  const [cert, key, ca] = ["node", "node-key", "ca"].map((name) => quoted(join(directory, `${name}.pem`)));
  expect(write.mock.calls.join("")).toContain(
    `--tls-cert ${cert} --tls-key ${key} --tls-ca ${ca}\nClients: --ca ${ca}, or curl --cacert ${ca}\n`,
  );
});
