import { expect, test } from "vitest";
import { PeerRecords } from "../../../shared/storage/peer-records.ts";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";

const known = { storeId: "s", run: "r", index: 7, term: 2 };

function saved(): CrashingStorage {
  const storage = new CrashingStorage();
  const records = PeerRecords.open(storage);
  expect([...records.stores.values(), records.problem]).toEqual([null]);
  records.stores.set("s", known);
  records.problem = "is an older copy";
  storage.transactionSync(() => records.save());
  return storage;
}

test("`PeerRecords` keeps its records of peers' data directories, and this node's recorded problem, across a restart", () => {
  const records = PeerRecords.open(saved());
  expect([...records.stores.values(), records.problem]).toEqual([known, "is an older copy"]);
});

test("a corrupt row of peer records is reported as damage", () => {
  const storage = saved();
  storage.sql.exec("UPDATE raft_peers SET records = replace(records, '7', '6')");
  expect(() => PeerRecords.open(storage)).toThrow(/table raft_peers, id=1: /);
});
