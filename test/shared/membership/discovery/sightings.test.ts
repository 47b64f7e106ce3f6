import { expect, test } from "vitest";
import { KnownPeers } from "../../../../shared/membership/discovery/known-peers.ts";
import { decodeResponse } from "../../../../shared/peers/wire/wire.ts";
import { configurationOf, introduction } from "../../../support/virtual/directory.ts";

const PROXY = "http://proxy.example";
const OWN = "http://10.0.0.2:8000";
const ELSEWHERE = "http://10.0.0.3:8000";
const B = introduction("B", { address: ":8000", run: "second" });

/** Returns the state of a node that has just restarted. Before that, it reached B through `proxy`, and B was at `OWN`. */
function restarted(proxy = PROXY): KnownPeers {
  const contact = {
    storeId: B.storeId,
    address: proxy,
    stored: null,
    text: ":8000",
    from: "10.0.0.2",
    isDirect: false,
  };
  const known = new KnownPeers({
    id: "N",
    storeId: introduction("N").storeId,
    advertise: null,
    peers: [{ id: null, address: proxy }],
    contactStore: { contacts: new Map([["B", contact]]), save: () => {} },
  });
  known.setConfiguration(configurationOf(["N", "A", "B"]));
  return known;
}

function report({ clues }: KnownPeers, ...addresses: string[]): void {
  clues.recordSightings(
    "A",
    addresses.map((address) => ({ id: "B", storeId: B.storeId, address })),
  );
}

/** Returns the addresses that are probed while B responds nowhere. */
function search({ moved }: KnownPeers): string[] {
  const probed = new Set<string>();
  for (let round = 0; round < 10; round++) {
    moved.recordOutcome("B", false);
    for (const address of moved.addressesToProbe()) {
      probed.add(address);
      moved.beginProbe(address)();
    }
  }
  return [...probed];
}

test("a sighting does not replace a remembered proxy with the stored address", () => {
  const known = restarted();
  report(known, ELSEWHERE);
  expect(known.addressOf("B")).toBe(PROXY);
});

test("a stale sighting does not displace the address at which a member was found", () => {
  const known = restarted();
  report(known, ELSEWHERE);
  search(known);
  known.moved.recordAnswer(ELSEWHERE, B);
  report(known, "http://stale.example");
  expect(known.addressOf("B")).toBe(ELSEWHERE);
});

test("sightings stop counting once the member responds at its usual address", () => {
  const known = restarted();
  known.moved.recordAnswer(PROXY, B);
  report(known, ELSEWHERE);
  expect(search(known)).toEqual([]);
});

test.each([PROXY, `${PROXY}/b`])("the address that a member already had behind %s is not probed", (proxy) => {
  const known = restarted(proxy);
  report(known, OWN);
  expect(search(known)).toEqual([]);
});

test("a peer adds at most one address to the search for a member, until that peer is removed", () => {
  const known = restarted();
  report(known, "http://stale.example");
  report(known, ELSEWHERE, "http://extra.example");
  expect(search(known)).toEqual([ELSEWHERE]);
  known.forgetRemoved(introduction("A"));
  expect(search(known)).toEqual([]);
});

test.each(["", ":8000", "https://[", "ftp://b.example", ELSEWHERE])(
  "a member behind a TLS proxy is not probed at %j",
  (address) => {
    const known = restarted("https://proxy.example");
    report(known, address);
    expect(search(known)).toEqual([]);
  },
);

test.each<[unknown]>([[null], [{}], [[null]], [[{ id: "B" }]], [[{ id: "B", storeId: "b", address: 1 }]]])(
  "a response with the sightings %j is a bad message",
  (sightings) => {
    const body = JSON.stringify({ ...introduction("A"), sightings, messages: [] });
    expect(() => decodeResponse(body, "N")).toThrow(/sighting/);
  },
);
