import { describe, expect, test } from "vitest";
import { parsePeers } from "../../../ec2-node/options/peers.ts";
import type { SelfDescription } from "../../../ec2-node/options/self.ts";
import { withoutSelf } from "../../../ec2-node/options/self.ts";
import { isUsageError } from "../../../shared/config/usage-error.ts";

const self: SelfDescription = {
  id: "A",
  host: "0.0.0.0",
  port: 8000,
  advertise: null,
  interfaces: ["127.0.0.1", "::1", "172.31.28.165", "fd00::5"],
};

function kept(list: string, changes: Partial<SelfDescription> = {}): string[] {
  return withoutSelf(parsePeers([list]), { ...self, ...changes }).map(({ address }) => address);
}

describe("a node removes itself from its peer list", () => {
  test.each([
    ["its own id with any address", "A=http://10.9.9.9:1,B=h:2"],
    ["loopback with its own port", "127.0.0.1:8000,h:2"],
    ["another loopback address", "127.0.1.1:8000,h:2"],
    ["localhost", "localhost:8000,h:2"],
    ["an address of this machine", "172.31.28.165:8000,h:2"],
    ["the wildcard address", "0.0.0.0:8000,h:2"],
    ["no other node", "localhost:8000"],
  ])("a node recognises itself in its peer list and removes the entry: %s", (_name, list) => {
    expect(kept(list)).toEqual(list.includes(",") ? ["http://h:2"] : []);
  });

  test("a node removes its advertised URL from its peer list", () => {
    expect(kept("http://lb.example:80/A,h:2", { advertise: "http://lb.example/A" })).toEqual(["http://h:2"]);
  });

  test("a node that listens on IPv6 removes its IPv6 addresses from its peer list", () => {
    expect(kept("[::1]:8000", { host: "::" })).toEqual([]);
    expect(kept("[fd00::5]:8000", { host: "::" })).toEqual([]);
    expect(kept("[::1]:8000", { host: "::1" })).toEqual([]);
  });
});

describe("addresses that may be other nodes stay in the peer list", () => {
  test.each([
    ["another port of this machine", "localhost:8001", {}],
    ["another machine with the same port", "172.31.20.250:8000", {}],
    ["a host name that needs a DNS lookup", "node-a:8000", {}],
    ["a URL with a path, which implies a proxy", "http://127.0.0.1:8000/B", {}],
    ["an https URL, when the node has no TLS", "https://127.0.0.1:8000", {}],
    ["an interface it does not listen on", "172.31.28.165:8000", { host: "127.0.0.1" }],
    ["IPv6, when it listens on IPv4 alone", "[::1]:8000", {}],
  ])("an address that may be another node's stays in the peer list: %s", (_name, list, changes) => {
    expect(kept(list, changes)).toHaveLength(1);
  });
});

test("listing the node's own address under another id is a usage error", () => {
  let caught: unknown;
  try {
    kept("B=127.0.0.1:8000");
  } catch (error) {
    caught = error;
  }
  expect(isUsageError(caught)).toBe(true);
  expect(String(caught)).toContain("B=http://127.0.0.1:8000");
});
