import { createPrivateKey, X509Certificate } from "node:crypto";
import { chmodSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { writeCertificates } from "../../../cli/certs/certificate-directory.ts";
import { createCa, issueCertificate } from "../../../cli/certs/issue.ts";
import { identityOf, readTlsFiles } from "../../../ec2-node/tls/identity.ts";
import { NodeTls } from "../../../ec2-node/tls/node-tls.ts";
import { httpsAddress } from "../../../shared/protocol/https-address.ts";
import { IS_WINDOWS } from "../../support/machine.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import type { TestSet } from "./support.ts";
import { writeSet } from "./support.ts";

const ca = await createCa();
const pem = await issueCertificate(ca, ["127.0.0.1"], 30);
let sandbox: Sandbox;
let files: TestSet["files"];
beforeAll(async () => {
  sandbox = new Sandbox();
  ({ files } = await writeSet(sandbox.directory, ca));
});
afterAll(() => sandbox.dispose());
afterEach(() => void vi.useRealTimers());
const expired = await issueCertificate(ca, ["a"], -0.5);
const encrypted = createPrivateKey(pem.key).export({
  type: "pkcs8",
  format: "pem",
  cipher: "aes-128-cbc",
  passphrase: "word",
});

function read(cert: string | Buffer, key: string | Buffer) {
  writeFileSync(files.certFile, cert);
  writeFileSync(files.keyFile, key);
  return identityOf(readTlsFiles(files));
}

test.each([
  ["is empty", "", pem.key],
  ["is not PEM", new X509Certificate(pem.cert).raw, pem.key],
  ["is truncated", pem.cert + ca.cert.slice(0, 200), pem.key],
  ["is damaged", pem.cert.replace(/\n.*\n/, "\n"), pem.key],
  ["holds no certificate, but: private key", pem.key, pem.cert],
  ["holds no private key", pem.cert, pem.cert],
  ["is in the wrong order", ca.cert + pem.cert, pem.key],
  ["does not match", pem.cert, ca.key],
  ["is encrypted", pem.cert, encrypted],
  ["expired on", expired.cert, expired.key],
])("a TLS file that %s is rejected with a one-line error", (cause, cert, key) => {
  expect(() => read(cert, key)).toThrow(new RegExp(`^--tls-\\w+ \\S+ ${cause}.*$`));
});

test("one PEM file can hold key, certificate and CA, even with a byte order mark and CRLF", () => {
  const all = `\ufeffBag Attributes\n${pem.key}${pem.cert}${ca.cert}`.replaceAll("\n", "\r\n");
  expect(read(all, all).flaw).toBeNull();
});

test("renewed TLS files take effect once they match each other, and a near expiry is logged once a day", async () => {
  const directory = sandbox.folder("renewal");
  const first = await writeSet(directory, ca);
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "Date"] });
  const lines: string[] = [];
  const tls = new NodeTls(first.files, (trace) => "message" in trace && lines.push(trace.message));
  const said = () => {
    vi.advanceTimersByTime(5000);
    return lines.splice(0);
  };
  const next = await issueCertificate(ca, ["a"], 15);
  for (const [file, text, cause] of [
    [first.files.certFile, next.cert.slice(0, 100), "is truncated"],
    [first.files.certFile, next.cert, "does not match"],
    [first.files.caFile, "", "is empty"],
    [first.files.caFile, (await createCa()).cert, "does not match"],
    [first.files.keyFile, next.key, "is not signed by"],
  ] as const) {
    writeFileSync(file, text);
    expect(said()).toEqual([expect.stringContaining(cause)]);
    expect(tls.identity.pem.cert).toBe(first.pem.cert);
  }
  writeFileSync(first.files.caFile, ca.cert);
  expect(said()).toEqual([expect.stringContaining("Reloaded the TLS files")]);
  expect(tls.identity.pem.cert).toBe(next.cert);
  for (let day = 1; day <= 2; day++) {
    vi.setSystemTime(Date.now() + 24 * 3_600_000);
    expect(said()).toEqual([expect.stringContaining("expires on")]);
  }
  tls.close();
});

test("`raft-lite certs` renews a certificate with the existing CA, and never overwrites a CA", async () => {
  const directory = sandbox.folder("certs");
  const set = await writeCertificates(directory, ["a.example", "::1"], 30);
  const before = identityOf(readTlsFiles(set));
  const after = identityOf(readTlsFiles(await writeCertificates(directory, [], 60)));
  expect(after).toMatchObject({ flaw: null, pem: { ca: before.pem.ca } });
  expect(after.endsAt).toBeGreaterThan(before.endsAt);
  expect(new X509Certificate(after.pem.cert).checkIP("::1")).toBe("::1");
  rmSync(set.caKeyFile);
  await expect(writeCertificates(directory, [], 30)).rejects.toThrow("ca-key.pem cannot be read");
  expect([readFileSync(set.caFile, "utf8")]).toEqual(before.pem.ca);
});

test.skipIf(IS_WINDOWS)(
  "`raft-lite certs` makes key files private to their owner, and a renewal keeps their file modes",
  { tags: "long" },
  async () => {
    const directory = sandbox.folder("modes");
    const set = await writeCertificates(directory, ["a"], 30);
    await writeCertificates(directory, [], 30);
    for (const key of [set.keyFile, set.caKeyFile]) expect(statSync(key).mode & 0o077).toBe(0);
    chmodSync(set.keyFile, 0o640);
    await writeCertificates(directory, [], 30);
    expect(statSync(set.keyFile).mode & 0o777).toBe(0o640);
  },
);

test("`raft-lite certs` creates missing parent directories", async () => {
  const set = await writeCertificates(`${sandbox.directory}/above/between/certs`, ["a"], 30);
  expect(identityOf(readTlsFiles(set)).flaw).toBeNull();
});

test.runIf(process.platform === "linux")(
  "`raft-lite certs` fails if its directory cannot be created",
  async () => {
    await expect(writeCertificates("/proc/raft-lite/x", ["a"], 30)).rejects.toThrow("cannot be written");
  },
);

test("converting an address to https keeps its port", () => {
  expect(["http://a", "http://a:443", "http://[::1]:1/B"].map(httpsAddress)).toEqual([
    "https://a:80",
    "https://a",
    "https://[::1]:1/B",
  ]);
});

test.each([824, 825])(
  "a certificate requested for %i days stays within Apple's validity limit",
  async (days) => {
    const { validFromDate, validToDate } = new X509Certificate(
      (await issueCertificate(ca, ["a"], days)).cert,
    );
    expect(Number(validToDate) - Number(validFromDate)).toBe(825 * 86_400_000 - 1000);
  },
);
