import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { unpackCommit } from "../test/system/compat/support/release.ts";
import type { BenchCluster } from "./clusters.ts";
import { RaftLiteCluster } from "./clusters.ts";
import { refuse } from "./flags.ts";
import type { System } from "./results.ts";
import { CONSUL, ETCD, FLOOR, OURS } from "./results.ts";
import { ConsulCluster, consulVersion } from "./systems/consul.ts";
import { EtcdCluster, etcdVersion } from "./systems/etcd.ts";
import { FloorCluster } from "./systems/floor.ts";

export interface Contender {
  readonly name: System;
  /** Of another product. */
  readonly version?: string;
  /** A fresh cluster that has not started. */
  create(): BenchCluster;
}

export const HOW_TO_INSTALL = "micromamba create -p DIR -c conda-forge etcd consul, and DIR/bin on the PATH";

/** null: not installed. */
const OTHERS: Readonly<Record<string, () => Contender | null>> = {
  etcd() {
    const version = etcdVersion();
    return version === null ? null : { name: ETCD, version, create: () => new EtcdCluster() };
  },
  consul() {
    const version = consulVersion();
    return version === null ? null : { name: CONSUL, version, create: () => new ConsulCluster(version) };
  },
  floor: () => ({ name: FLOOR, create: () => new FloorCluster() }),
};

/**
 * This checkout, the commits or folders of `--with`, and those of `--beside` that are installed. Ends the process with `usage`
 * when a name is unknown.
 */
export function contendersOf(
  flags: { readonly with: string; readonly beside: string },
  usage: string,
): Contender[] {
  const namesIn = (list: string) =>
    [...new Set(list.split(","))].filter((name) => !["", "none"].includes(name));
  const checkouts = namesIn(flags.with).map((name): Contender => {
    const checkout =
      folderOf(name) ?? refuse(`--with: "${name}" is no commit and no folder of Raft Lite`, usage);
    const title = `${OURS} at ${name}`;
    return { name: title, create: () => Object.assign(new RaftLiteCluster(), { name: title, checkout }) };
  });
  const others = namesIn(flags.beside).flatMap((name) => {
    if (!Object.hasOwn(OTHERS, name))
      refuse(`--beside knows ${Object.keys(OTHERS).join(", ")} and none, not ${name}`, usage);
    const contender = OTHERS[name]!();
    if (contender === null) console.error(`  ${name} is not installed, and is left out (${HOW_TO_INSTALL})`);
    return contender ?? [];
  });
  return [{ name: OURS, create: () => new RaftLiteCluster() }, ...checkouts, ...others];
}

/** A checkout, an installed package, or a commit that stays unpacked until this process ends. */
function folderOf(name: string): string | null {
  if (existsSync(join(name, "bin/raft-lite.js"))) return resolve(name);
  const { status } = spawnSync("git", ["cat-file", "-e", `${name}^{commit}`], { cwd: import.meta.dirname });
  if (status !== 0) return null;
  const folder = mkdtempSync(join(tmpdir(), "raft-lite-commit-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  unpackCommit(name, folder);
  return folder;
}

/** Runs `work` with a fresh cluster of each contender. */
export async function withClusters<Result>(
  contenders: readonly Contender[],
  work: (clusters: readonly BenchCluster[]) => Promise<Result>,
  roundTripMs = 0,
): Promise<Result> {
  await using all = new AsyncDisposableStack();
  const clusters = contenders.map((contender) => all.use(contender.create()));
  // All settle first: a cluster that is still starting would leave processes behind its disposal.
  const starts = await Promise.allSettled(clusters.map((cluster) => cluster.start(roundTripMs)));
  for (const start of starts) if (start.status === "rejected") throw start.reason;
  return await work(clusters);
}
