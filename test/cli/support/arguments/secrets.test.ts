import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { followCredentials, readCredentials } from "../../../../cli/node/credential-files.ts";
import { readToken } from "../../../../cli/support/arguments/secrets.ts";
import { HttpTransport } from "../../../../ec2-node/peers/transport.ts";
import { guards } from "../../../../shared/http/access/auth.ts";
import { credentialWarnings } from "../../../../shared/http/access/credential-warnings.ts";
import { followed, parseSecrets, parseTokens } from "../../../../shared/http/access/credentials.ts";

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), "raft-lite-secrets-"));
});
afterAll(() => rmSync(directory, { recursive: true }));

const read = (bytes: Uint8Array) => {
  const file = join(directory, "secret");
  writeFileSync(file, bytes);
  return readToken(file);
};

test.each([
  ["a line", Buffer.from("swordfish\n")],
  ["a line as cmd.exe's echo writes it", Buffer.from("swordfish \r\n")],
  ["UTF-8 as Notepad saves it", Buffer.from("\ufeffswordfish\r\n")],
  ["UTF-16 as PowerShell writes it", Buffer.from("\ufeffswordfish\r\n", "utf16le")],
])("a secret file in %s is read correctly", (_name, bytes) => {
  expect(read(bytes)).toBe("swordfish");
});

test("a token file with two lines is rejected without printing its content", () => {
  expect(() => read(Buffer.from("sword\nfish\n"))).toThrow(
    /^--token-file \S+ must contain only the token: one line of at most 4096 visible ASCII/,
  );
});

const SECRET = "7e".repeat(16);
const OTHER = "9b".repeat(16);

function saved(content: string | Uint8Array): string {
  writeFileSync(join(directory, "saved"), content);
  return join(directory, "saved");
}

const warned = vi.fn();
beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(warned.mockClear()));

function expectWarned(cause: RegExp): void {
  expect(warned).toHaveBeenCalledExactlyOnceWith(expect.stringMatching(cause));
  expect(String(warned.mock.calls)).not.toContain(SECRET);
}

function expectRefused(read: () => unknown, cause: RegExp): void {
  expect(read).toThrow(cause);
  expect(read).not.toThrow(SECRET);
}

describe.each<[string, (file: string) => unknown]>([
  ["a client's token", readToken],
  ["a node's token", (file) => readCredentials("--token-file", file)],
  ["a node's secret", (file) => readCredentials("--secret-file", file)],
])("reading %s from a file", (_name, readFile) => {
  test.each<[string, RegExp]>([
    [`"${SECRET}" \r\n`, /quotes/],
    [`'${SECRET}'\n`, /quotes/],
    [`"${SECRET}\n`, /quotes/],
    [`${SECRET}'\n`, /quotes/],
    [`{"token":"${SECRET}"}\n`, /quotes/],
    [`admin="${SECRET}"\n`, /quotes/],
    [`${SECRET},\n`, /comma/],
    [`${SECRET};;\r\n`, /semicolon/],
    [`${SECRET},${OTHER}\n`, /comma/],
    [`admin;${SECRET}\n`, /semicolon/],
    [`admin,${SECRET},all\n`, /comma/],
    [`"shop";"${SECRET}";"write:shop/"\r\n`, /semicolon/],
    [`RAFT_TOKEN=${SECRET}\n`, /name of a variable/],
  ])("the credential %j, which looks like a mistake, is used unchanged, with a warning", (content, cause) => {
    expect(String(readFile(saved(content))).trim()).toBe(content.trim());
    expectWarned(cause);
  });

  test.each<[Uint8Array, RegExp]>([
    [Buffer.from(`\xe9${SECRET}`, "latin1"), /line 1 .* Windows-1252: save the file in the encoding UTF-8/],
    [Buffer.from(SECRET, "utf16le"), /UTF-16 without a byte order mark/],
    [Buffer.from([0x73, 0xff, 0x00]), /binary/],
  ])("a credential file with the bytes %j is rejected with the cause", (content, cause) => {
    expectRefused(() => readFile(saved(content)), cause);
  });

  test.each([`k3,Q;"v9'Lp2+x7/Zr$4mW!a8&Tc`, "c2VjcmV0IHNlY3JldCBzZWNyZXQ="])(
    "the credential %s is accepted without a warning",
    (secret) => {
      expect(readFile(saved(`${secret}\n`))).toBe(secret);
      expect(warned).not.toHaveBeenCalled();
    },
  );
});

describe("a list of tokens", () => {
  const readList = (content: string | Uint8Array) =>
    parseTokens("list", readCredentials("--token-file", saved(content)));

  test("a token list in Windows-1252 is accepted if only its comments have accents", () => {
    const text = `# f\xfcr den Laden\r\nshop ${SECRET} write:shop/ # \x80\r\n`;
    expect(readList(Buffer.from(text, "latin1"))).toMatchObject([{ secret: SECRET, write: ["shop/"] }]);
  });

  test.each<[string | Uint8Array, RegExp]>([
    [Buffer.from(`# x\nshop ${SECRET} write:b\xfccher/\n`, "latin1"), /line 2 .* another encoding/],
    [`admin,${SECRET},all\nshop,${OTHER},write:shop/\nci,x,all\n`, /line 1 .* not commas/],
    [`admin, ${SECRET}, all\n`, /line 1 .* not commas/],
  ])("the token list %j is rejected with the cause", (content, cause) => {
    expectRefused(() => readList(content), cause);
  });

  test.each<[string, object[], RegExp]>([
    [`admin|${SECRET}|all\n`, [{ secret: `admin|${SECRET}|all` }], /with spaces, not commas/],
    [`admin:${SECRET}:all\n`, [{ secret: `admin:${SECRET}:all` }], /with spaces, not commas/],
    [`token\r\n${SECRET}\r\n`, [{ secret: "token" }, { secret: SECRET }], /heading/],
    [`admin "${SECRET}" all\n`, [{ secret: `"${SECRET}"` }], /line 1 .* quotes around/],
    [`admin ${SECRET}; all # \0\n`, [{ secret: `${SECRET};` }], /line 1 .* semicolon/],
    [`shop ${SECRET} write:a/;read:b/\n`, [{ write: ["a/;read:b/"] }], /field 3 .* semicolon/],
    [`shop ${SECRET} write:"shop/"\n`, [{ write: ['"shop/"'] }], /field 3 .* quotes/],
  ])("the token list %j is parsed as in release 0.3, with a warning", (content, tokens, cause) => {
    expect(readList(content)).toMatchObject(tokens);
    expectWarned(cause);
  });

  test.each<[string, string[], RegExp]>([
    [`admin:\n${SECRET}\n`, [SECRET], /line 1 .* is a heading/],
    [`${SECRET}\r\nadmin: \r\n`, [SECRET], /line 2 .* is a heading/],
    [`admin\n${SECRET}\n`, ["admin", SECRET], /line 1 .* is short, but counts/],
  ])(
    "in the token file %j, a heading grants nothing, and any short line draws a warning",
    (content, secrets, cause) => {
      expect(readList(content)).toMatchObject(secrets.map((secret) => ({ secret })));
      expectWarned(cause);
      expect(credentialWarnings("file", content).join()).not.toContain("admin");
      expect(parseSecrets("secret", content)).toHaveLength(2);
    },
  );

  test.each(["admin:\n", `PRODUCTION_CLUSTER_TOKEN:\n${SECRET}`])(
    "the token file %j counts whole, with a warning",
    (content) => {
      expect(readList(content)).toMatchObject(
        content
          .trim()
          .split("\n")
          .map((secret) => ({ secret })),
      );
      expectWarned(/looks like a heading/);
    },
  );

  test("a heading does not become the token when its secret is removed", () => {
    let text = `admin:\n${SECRET}\n`;
    const tokens = followed(
      () => text,
      (content) => parseTokens("token", content),
    );
    text = "admin:\n\n";
    expect(tokens()).toMatchObject([{ secret: SECRET }]);
  });

  test("a rotation of the nodes' secret can be undone if the old secret ends with a colon", () => {
    const both = `${SECRET}\nswordfish:`;
    const file = saved(both);
    const { text, reread } = followCredentials("--secret-file", file, both, () => undefined);
    const { raft } = guards({ secret: text });
    const transport = new HttpTransport({ secret: text });
    writeFileSync(file, "swordfish:\n");
    reread();
    reread();
    expect(transport.credentials).toEqual({ authorization: "Bearer swordfish:" });
    const headers = { authorization: `Bearer ${SECRET}` };
    expect(() => raft(new Request("http://node/", { headers }))).toThrow(
      "invalid credentials: this route requires the cluster's secret",
    );
  });

  test("a token file that looks like a mistake causes only one warning, even if it is reloaded", () => {
    const text = `admin ${SECRET}; all`;
    vi.useFakeTimers();
    const followed = followCredentials("--token-file", saved(text), OTHER, () => undefined);
    vi.advanceTimersByTime(5000).useRealTimers();
    expect(followed.text()).toBe(text);
    expectWarned(/semicolon/);
  });
});

test("whitespace around secrets and tokens is trimmed", () => {
  const next = "n".repeat(25);
  expect(parseSecrets("secret", `swordfish \r\n${next} \r\n`)).toEqual(["swordfish", next]);
  expect(parseTokens("token", ` ${next}\t`)).toMatchObject([{ secret: next, hasAll: true }]);
});

test.each(["shop  ", " all", "  write:shop/", "%SECRET% \r\n"])(
  "the token line %j, left by unset shell variables, is rejected",
  (text) => {
    expect(() => parseTokens("token", text)).toThrow("one line of visible ASCII");
  },
);
