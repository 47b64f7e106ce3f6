import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { PeerConnector } from "../../../ec2-node/peers/peer-connector.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function started() {
  const called: string[] = [];
  const connector = new PeerConnector(
    () => ["b", "c"],
    (address) => called.push(address),
  );
  /** The addresses that were connected to since the last call. */
  const connected = () => {
    vi.runAllTimers();
    return called.splice(0);
  };
  connector.start();
  return { connector, connected };
}

test("repeated `connectSoon()` calls connect to each peer only once", () => {
  const { connector, connected } = started();
  connector.connectSoon();
  connector.connectSoon();
  expect(connected()).toEqual(["b", "c"]);
});

test("a node connects again when its partition has healed", () => {
  const { connector, connected } = started();
  connected();
  connector.report({ now: 0, trace: { type: "links", isCutOff: false } });
  expect(connected()).toEqual(["b", "c"]);
});

test("a closed connector cancels its scheduled connection attempts and schedules no more", () => {
  const { connector, connected } = started();
  connector.close();
  expect(connected()).toEqual([]);
  connector.connectSoon();
  expect(connected()).toEqual([]);
});
