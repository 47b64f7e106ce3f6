import { describe, expect, test } from "vitest";
import { isFromBrowser } from "../../../../shared/http/browser/browser-request.ts";
import type { PageRefusal, PageRules } from "../../../../shared/http/browser/page-rules.ts";
import { admitPage } from "../../../../shared/http/browser/page-rules.ts";

/** Tests how browser requests are recognised, and which are allowed. The headers are those that real browsers send. */

const MEMBERS = [
  "http://127.0.0.1:8000",
  "http://127.0.0.1:8001",
  "http://b.lan:8001",
  "https://edge.example/A",
];
const RULES: PageRules = {
  members: () => MEMBERS,
  allowOrigins: ["https://tools.example", "chrome-extension://abc"],
  hostNames: ["raft.example"],
};
const EVIL = "https://evil.example";
const LANGUAGE = { "accept-language": "en-US,en;q=0.9" };

type Sent = Readonly<Record<string, string>>;

function decide(sent: Sent, method = "GET", rules = RULES): string | null {
  const headers = { host: "127.0.0.1:8000", ...sent };
  try {
    return admitPage(new Request("http://127.0.0.1:8000/v1/kv/x", { method, headers }), rules);
  } catch (error) {
    expect(error).toMatchObject({ code: "cross-site", status: 403 });
    return "refused";
  }
}

describe("requests that do not come from a browser", () => {
  test.each<[string, Sent]>([
    ["curl's", { accept: "*/*", "user-agent": "curl/8.5.0" }],
    ["a load balancer", { "x-forwarded-for": "10.0.0.9" }],
    ["Consul's client for Go", { "accept-encoding": "gzip" }],
    ["a Sec-Fetch-Mode without a Sec-Fetch-Site", { "accept-language": "*", "sec-fetch-mode": "cors" }],
    ["an Accept-Encoding that no browser sends", { "accept-language": "*", "accept-encoding": "gzip,br" }],
    [
      "a client with a Mozilla user agent",
      { "user-agent": "Mozilla/5.0 (Windows NT 10.0; en-US) PowerShell/7.4.0" },
    ],
  ])("a non-browser request is allowed with any Host header: %s", (_who, sent) => {
    for (const host of ["127.0.0.1:8000", "anything.example", "h:99999"]) {
      expect(isFromBrowser(new Headers({ host, ...sent }))).toBe(false);
      for (const method of ["GET", "PUT", "POST", "DELETE", "OPTIONS"]) {
        expect(decide({ host, ...sent }, method)).toBeNull();
      }
    }
  });
});

const navigation = { "sec-fetch-mode": "navigate", "sec-fetch-dest": "document" };

describe("a browser's request", () => {
  test.each<[string, string, Sent, string | null]>([
    ["a typed address", "GET", { "sec-fetch-site": "none", ...navigation }, null],
    ["a followed link", "GET", { "sec-fetch-site": "cross-site", ...navigation }, null],
    [
      "a link within a frame",
      "GET",
      { "sec-fetch-site": "cross-site", ...navigation, "sec-fetch-dest": "iframe" },
      "refused",
    ],
    ["a cross-site form", "POST", { origin: EVIL, "sec-fetch-site": "cross-site", ...navigation }, "refused"],
    [
      "a form without an origin",
      "POST",
      { origin: "null", "sec-fetch-site": "cross-site", ...navigation },
      "refused",
    ],
    [
      "a cross-site form with no Origin header",
      "POST",
      { "sec-fetch-site": "cross-site", ...navigation },
      "refused",
    ],
    [
      "an image",
      "GET",
      { "sec-fetch-site": "cross-site", "sec-fetch-mode": "no-cors", "sec-fetch-dest": "image" },
      "refused",
    ],
    [
      "a simple POST",
      "POST",
      { origin: EVIL, "sec-fetch-site": "cross-site", "sec-fetch-mode": "no-cors" },
      "refused",
    ],
    ["a simple POST of an older browser", "POST", { origin: EVIL }, "refused"],
    ["a preflight", "OPTIONS", { origin: EVIL, "access-control-request-method": "PUT" }, "refused"],
    ["a file or a sandbox", "GET", { origin: "null", "sec-fetch-site": "cross-site" }, "refused"],
    [
      "the node's own page",
      "PUT",
      { origin: "http://127.0.0.1:8000", "sec-fetch-site": "same-origin" },
      null,
    ],
    [
      "a same-origin form with Origin: null",
      "POST",
      { origin: "null", "sec-fetch-site": "same-origin" },
      null,
    ],
    ["the node's page in an older browser", "POST", { origin: "http://127.0.0.1:8000" }, null],
    [
      "the node's page behind a TLS proxy",
      "POST",
      { host: "raft.example", origin: "https://raft.example" },
      null,
    ],
    [
      "another port of this machine",
      "POST",
      { origin: "http://127.0.0.1:3000", "sec-fetch-site": "same-site" },
      "refused",
    ],
    ["another local port in an older browser", "POST", { origin: "http://127.0.0.1:3000" }, "refused"],
    ["an image on a page at another local port", "GET", { "sec-fetch-site": "same-site" }, "refused"],
    [
      "another scheme on the same port",
      "POST",
      { origin: "https://127.0.0.1:8000", "sec-fetch-site": "cross-site" },
      "refused",
    ],
    ["an unknown Sec-Fetch-Site value", "GET", { "sec-fetch-site": "near" }, "refused"],
    ["an extension", "POST", { origin: "chrome-extension://xyz", "sec-fetch-site": "none" }, "refused"],
  ])(
    "a browser request is allowed or refused according to where it comes from: %s",
    (_what, method, sent, expected) => {
      expect(decide(sent, method)).toBe(expected);
    },
  );

  test.each([
    "https://tools.example",
    "chrome-extension://abc",
    "http://127.0.0.1:8001",
    "http://localhost:8001",
    "http://[::1]:8001",
    "http://b.lan:8001",
    "https://edge.example",
  ])("a page at the allowed or member origin %s may read responses", (origin) => {
    for (const site of ["same-site", "cross-site"]) {
      for (const method of ["GET", "PUT", "OPTIONS"]) {
        expect(decide({ origin, "sec-fetch-site": site }, method)).toBe(origin);
      }
    }
  });

  test.each([
    "http://tools.example",
    "https://tools.example:8443",
    "https://tools.example.evil.example",
    "https://more.tools.example",
    "http://b.lan",
    "http://c.lan:8001",
    "https://localhost:8001",
    "nonsense",
    "",
  ])("a page at %j, which only resembles an allowed origin, is refused", (origin) => {
    expect(decide({ origin, "sec-fetch-site": "cross-site" })).toBe("refused");
  });

  test("a member's origin is recognised by the host name that the request used", () => {
    const sent = { host: "192.168.1.5:8000", "sec-fetch-site": "same-site" };
    expect(decide({ ...sent, origin: "http://192.168.1.5:8001" })).toBe("http://192.168.1.5:8001");
    expect(decide({ ...sent, origin: "http://192.168.1.6:8001" })).toBe("refused");
  });
});

describe("the name in Host", () => {
  const sameOrigin = (host: string): Sent => ({ host, origin: `http://${host}`, ...LANGUAGE });

  test.each([
    "127.0.0.1",
    "10.1.2.3:8000",
    "[::1]:8000",
    "[fd00::1]",
    "localhost:8000",
    "LOCALHOST",
    "b.lan:9999",
    "edge.example",
    "raft.example:80",
  ])("a browser request with Host %s is accepted", (host) => {
    expect(decide(sameOrigin(host), "POST")).toBeNull();
    expect(decide({ host, ...LANGUAGE })).toBeNull();
  });

  test.each([
    "evil.example:8000",
    "127.0.0.1.nip.example",
    "localhost.evil.example",
    "more.raft.example",
    "h:99999",
  ])("a browser request with the unknown Host %s is refused", (host) => {
    expect(decide(sameOrigin(host), "POST")).toBe("refused");
    expect(decide({ host, "sec-fetch-site": "same-origin" })).toBe("refused");
    expect(decide({ host, "sec-fetch-site": "none", ...navigation })).toBe("refused");
    // A read after DNS rebinding looks like this: no Origin, no Sec-Fetch headers, and the page has altered every header
    // that it can.
    for (const sent of [
      LANGUAGE,
      { "accept-language": "" },
      { "accept-language": "*", "accept-encoding": "identity" },
    ]) {
      expect(decide({ host, ...sent })).toBe("refused");
    }
  });
});

describe("the hint in a refusal", () => {
  const refusalOf = (sent: Sent, rules: Partial<PageRules> = {}) => {
    const refusals: PageRefusal[] = [];
    decide(sent, "POST", { ...RULES, ...rules, onRefused: (refusal) => refusals.push(refusal) });
    expect(refusals).toHaveLength(1);
    return refusals[0]!;
  };

  test("the refusal of an origin suggests the matching --allow-origin flag", () => {
    expect(refusalOf({ origin: "http://localhost:3000" })).toEqual({
      site: "http://localhost:3000",
      message:
        "requests from the origin http://localhost:3000 are not allowed; to allow them, use --allow-origin http://localhost:3000",
    });
  });

  test("a refusal takes the origin from the Referer header if Origin is missing", () => {
    const { site } = refusalOf({ "sec-fetch-site": "cross-site", referer: "http://a.example/path?secret" });
    expect(site).toBe("http://a.example");
  });

  test("the refusal of a host name suggests the matching --host-name flag", () => {
    const { message } = refusalOf({ host: "raft.lan:8000", "sec-fetch-site": "none" });
    expect(message).toBe("the host name raft.lan is not allowed; to allow it, use --host-name raft.lan");
  });

  test("the error for a refused origin uses the `settingText` option to spell the setting that would allow the origin", () => {
    const settingText = (name: string, value: string) => `${name}=${value}`;
    expect(refusalOf({ origin: EVIL }, { settingText }).message).toMatch(
      /, use allow-origin=https:\/\/evil.example$/,
    );
  });

  test.each(["http://$(reboot).evil.example", "http://a;reboot.example", "null"])(
    "a refusal does not echo the unsafe origin %s",
    (origin) => {
      const { site, message } = refusalOf({ origin });
      expect(site).toBeNull();
      expect(message).toBe(
        "cross-origin requests are not allowed; to allow a page's origin, use --allow-origin ORIGIN",
      );
    },
  );
});
