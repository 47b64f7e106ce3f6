import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { followCredentials, readCredentials } from "../../../../cli/node/credential-files.ts";
import { readToken } from "../../../../cli/support/arguments/secrets.ts";
import { HttpTransport } from "../../../../ec2-node/peers/transport.ts";
import { guards } from "../../../../shared/http/access/auth.ts";
import { parseSecrets, parseTokens } from "../../../../shared/http/access/credentials.ts";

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
    [`RAFT_TOKEN=${SECRET}\n`, /name of a variable/],
  ])("the credential %j, which looks like a mistake, is used unchanged, with a warning", (content, cause) => {
    expect(String(readFile(saved(content))).trim()).toBe(content.trim());
    expectWarned(cause);
  });

  test.each([
    ["Windows-1252", Buffer.from(`\xe9${SECRET}`, "latin1")],
    ["UTF-16 without a byte order mark", Buffer.from(SECRET, "utf16le")],
    ["binary", Buffer.from([0x73, 0xff, 0x00])],
  ])("a credential file that is %s is rejected with the cause", (_, content) => {
    expectRefused(() => readFile(saved(content)), /not UTF-8 or UTF-16 text .*; save it as UTF-8/);
  });

  test.each([`k3,Q;"v9'Lp2+x7/Zr$4mW!a8&Tc`, "c2VjcmV0IHNlY3JldCBzZWNyZXQ="])(
    "the credential %s is accepted without a warning",
    (secret) => {
      expect(readFile(saved(`${secret}\n`))).toBe(secret);
      expect(warned).not.toHaveBeenCalled();
    },
  );
});

describe.each(["--token-file", "--secret-file"] as const)("bare secrets in %s", (flag) => {
  test.each<[string, RegExp]>([
    [`admin,${SECRET},all\n`, /looks like a table/],
    [`"shop";"${SECRET}";"write:shop/"\r\n`, /looks like a table/],
    [`${OTHER}\nshop|${SECRET}|read:shop/\n`, /looks like a table/],
    [`admin:${SECRET}:all\n`, /looks like a table/],
    [`admin\n${SECRET}\n`, /line 1 .* fewer than 25/],
    [`${SECRET}\r\nadmin: \r\n`, /line 2 .* fewer than 25/],
  ])("%j is refused", (content, cause) => {
    expectRefused(() => readCredentials(flag, saved(content)), cause);
  });
});

describe("a list of tokens", () => {
  const readList = (content: string | Uint8Array) =>
    parseTokens("list", readCredentials("--token-file", saved(content)));

  test.each<[string | Uint8Array, RegExp]>([
    [Buffer.from(`# x\nshop ${SECRET} write:b\xfccher/\n`, "latin1"), /save it as UTF-8/],
    [`admin,${SECRET},all\nshop,${OTHER},write:shop/\nci,x,all\n`, /line 1 .* not commas/],
    [`admin, ${SECRET}, all\n`, /line 1 .* not commas/],
  ])("the token list %j is rejected with the cause", (content, cause) => {
    expectRefused(() => readList(content), cause);
  });

  test.each<[string, object[], RegExp]>([
    [`admin "${SECRET}" all\n`, [{ secret: `"${SECRET}"` }], /line 1 .* quotes around/],
    [`admin ${SECRET}; all # x\n`, [{ secret: `${SECRET};` }], /line 1 .* semicolon/],
    [`shop ${SECRET} write:a/;read:b/\n`, [{ write: ["a/;read:b/"] }], /field 3 .* semicolon/],
    [`shop ${SECRET} write:"shop/"\n`, [{ write: ['"shop/"'] }], /field 3 .* quotes/],
  ])("the token list %j is parsed as in release 0.3, with a warning", (content, tokens, cause) => {
    expect(readList(content)).toMatchObject(tokens);
    expectWarned(cause);
  });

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

  test("a short word of a list does not count as a secret that is in force", () => {
    expectRefused(() => parseTokens("token", `admin\n${OTHER}`, `admin ${SECRET} all`), /fewer than 25/);
  });

  test("a short secret can be rotated away, and the rotation undone", () => {
    const file = saved("swordfish");
    const { text, reread } = followCredentials("--secret-file", file, "swordfish", () => undefined);
    const transport = new HttpTransport({ secret: text });
    const sentAfter = (content: string) => {
      writeFileSync(file, content);
      reread();
      reread();
      return transport.credentials;
    };
    const bearer = (secret: string) => ({ authorization: `Bearer ${secret}` });
    expect(sentAfter(`label\n${SECRET}`)).toEqual(bearer("swordfish"));
    expect(sentAfter(`swordfish\n${SECRET}`)).toEqual(bearer("swordfish"));
    expect(sentAfter(`${SECRET}\nswordfish`)).toEqual(bearer(SECRET));
    // A node that restarts after a full disk creates its guards again.
    const { raft } = guards({ secret: text });
    const request = new Request("http://node/", { headers: bearer(SECRET) });
    expect(raft(request).permissions.hasAll).toBe(true);
    expect(sentAfter(`swordfish\n${SECRET}`)).toEqual(bearer("swordfish"));
    expect(sentAfter("swordfish\n")).toEqual(bearer("swordfish"));
    expect(() => raft(request)).toThrow("invalid credentials: this route requires the cluster's secret");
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
  expect(parseSecrets("secret", `swordfish \r\n${next} \r\n`, "swordfish")).toEqual(["swordfish", next]);
  expect(parseTokens("token", ` ${next}\t`)).toMatchObject([{ secret: next, hasAll: true }]);
});

test.each(["shop  ", " all", "  write:shop/", "%SECRET% \r\n"])(
  "the token line %j, left by unset shell variables, is rejected",
  (text) => {
    expect(() => parseTokens("token", text)).toThrow("one line of visible ASCII");
  },
);
