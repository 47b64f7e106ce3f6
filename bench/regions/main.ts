import { Child } from "../support/child.ts";
import { readFlags, refuse } from "../support/flags.ts";
import { ETCD } from "../support/results.ts";
import { markdownHead, markdownRow } from "../support/tables.ts";
import { contendersOf } from "../systems/contenders.ts";
import type { regions } from "./client-child.ts";

const USAGE = `npm run bench -- regions [--seconds 30] [--megabits 100] [--beside etcd] [--with COMMIT]

Runs each member in a network namespace, with round trips of 70, 110 and 150 ms. A follower loses its disk, and fetches a snapshot of
20 MB. Then a client at the leader starts 50 small puts a second, and about one of up to 500 kB. Requires Linux, root, ip and perl.`;

const flags = readFlags(USAGE, { seconds: 30, megabits: 100, beside: "etcd", with: "" });
if (process.platform !== "linux" || process.getuid?.() !== 0)
  refuse("this benchmark needs root on Linux", USAGE);

const contenders = contendersOf(flags, USAGE).filter(({ name, checkout }) => name === ETCD || checkout);
console.log(
  markdownHead([
    "System",
    "Small put, median (ms)",
    "p90",
    "p99",
    "Large put, median (ms)",
    "Rejoin (s)",
    "Elections",
  ]),
);
for (const { name, checkout = null } of contenders) {
  using child = new Child<typeof regions>("regions/client-child.ts", ["unshare", "--net"]);
  console.log(markdownRow([name, ...(await child.call("measure", checkout, flags.seconds, flags.megabits))]));
}
