import { X509Certificate } from "node:crypto";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { certsCommand } from "../../../cli/commands/certs-command.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import { filesIn, runInProcess, said } from "../in-process.ts";

/** What `raft-lite certs` replaces, and what it must not. Each test begins with a copy of one set of files. */
const FILES = ["ca-key.pem", "ca.pem", "node-key.pem", "node.pem"];
const sandbox = new Sandbox();
const original = sandbox.folder("original");
let folder: string;
let folders = 0;

const certs = (...words: string[]) => runInProcess(certsCommand(), words);

beforeAll(() => certs(original, "--hosts", "a.example,127.0.0.1"));
beforeEach(() => {
  folder = sandbox.folder(`test-${++folders}`);
  cpSync(original, folder, { recursive: true });
});
afterAll(() => sandbox.dispose());

test.each([
  [[], "DNS:a.example, IP Address:127.0.0.1"],
  [["--hosts", "b.example"], "DNS:b.example"],
])("a renewal with %j replaces only the node's files, and certifies %s", async (words, hosts) => {
  writeFileSync(join(folder, "mine.pem"), "mine");
  const before = filesIn(folder);
  expect((await certs(folder, ...words)).stdout).toContain(
    "valid for 730 days and signed by the existing CA",
  );
  const after = filesIn(folder);
  const changed = Object.keys({ ...before, ...after }).filter((name) => after[name] !== before[name]);
  expect(changed.sort()).toEqual(["node-key.pem", "node.pem"]);
  const certificate = new X509Certificate(after["node.pem"]!);
  expect(certificate.subjectAltName).toBe(hosts);
  expect(certificate.verify(new X509Certificate(before["ca.pem"]!).publicKey)).toBe(true);
});

test.each(FILES)("no new CA is made in a directory that has only %s", async (kept) => {
  for (const name of FILES) if (name !== kept) rmSync(join(folder, name));
  const before = filesIn(folder);
  expect(await certs(folder, "--hosts", "a.example")).toEqual(said(1, "cannot be read"));
  expect(filesIn(folder)).toEqual(before);
});

test("nothing is replaced if the CA's key belongs to another certificate", async () => {
  cpSync(join(folder, "node-key.pem"), join(folder, "ca-key.pem"));
  const before = filesIn(folder);
  expect(await certs(folder)).toEqual(said(1, "does not match"));
  expect(filesIn(folder)).toEqual(before);
});

test.each([
  [["--days", "0"], "--days"],
  [["--hosts", "https://a.example"], "is not a host name or IP address"],
  [["--force"], "unknown option"],
])("%j is wrong usage, and replaces nothing", async (words, text) => {
  expect(await certs(folder, ...words)).toEqual(said(2, text));
  expect(filesIn(folder)).toEqual(filesIn(original));
});

test("an empty name does not mean the current directory", async () => {
  expect(await certs("")).toEqual(said(2, "the directory name is empty"));
});
