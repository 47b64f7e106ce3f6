import type { ChildProcess } from "node:child_process";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { ReservedPorts } from "../cli/lab/harness/ports.ts";
import { reservePorts } from "../cli/lab/harness/ports.ts";
import { until } from "../test/support/process/until.ts";
import type { Dialect } from "./requests.ts";
import type { System } from "./results.ts";

export const MEMBERS = [0, 1, 2];
/** statfs(2): a file system in memory, where a sync costs nothing. */
const TMPFS = 0x0102_1994;

type Answer = Readonly<Record<string, unknown>>;

/** A cluster of three processes on this machine, which end with it (`await using`). Members are numbers from 0. */
export abstract class BenchCluster {
  abstract readonly name: System;
  abstract readonly dialect: Dialect;
  readonly directory: string;
  readonly #processes: ChildProcess[] = [];
  #reserved: ReservedPorts | undefined;

  constructor() {
    const isInMemory = statfsSync(tmpdir()).type === TMPFS;
    this.directory = mkdtempSync(join(isInMemory ? process.cwd() : tmpdir(), "raft-lite-bench-"));
  }

  /** Six ports: for clients, and for peers where these are others. */
  protected get ports(): readonly number[] {
    return this.#reserved?.ports ?? [];
  }

  protected abstract commandLine(member: number): readonly [command: string, args: readonly string[]];
  protected abstract findLeader(): Promise<number | null>;
  /** One write through a member. Rejects when it was not acknowledged in time. */
  abstract put(member: number, value: number, timeoutMs: number): Promise<void>;
  /** The present term: it rises with every election. */
  abstract term(): Promise<number>;

  /** The member's port for clients. */
  port(member: number): number {
    return this.ports[member]!;
  }

  pid(member: number): number {
    return this.#processes[member]!.pid!;
  }

  /** Resolves with the leader. */
  async start(): Promise<number> {
    this.#reserved = await reservePorts(6);
    for (const member of MEMBERS) this.#spawn(member);
    return this.ready();
  }

  #spawn(member: number): void {
    const [command, args] = this.commandLine(member);
    this.#processes[member] = spawn(command, args, { stdio: "ignore", cwd: this.directory });
  }

  /** Resolves with the leader once all three members run and have the same log. */
  ready(): Promise<number> {
    return until(`${this.name} has a leader that all follow`, () => this.findLeader());
  }

  end(member: number, signal: NodeJS.Signals): void {
    this.#processes[member]?.kill(signal);
  }

  /** Waits for the end of a member that was signalled, and starts it again. */
  async restart(member: number): Promise<void> {
    const old = this.#processes[member];
    if (old !== undefined) await gone(old);
    this.#spawn(member);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((process) => gone(process, "SIGKILL")));
    this.#reserved?.release();
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  protected async call(member: number, path: string, body?: unknown, timeoutMs = 1000): Promise<Answer> {
    const init = {
      method: body === undefined ? "GET" : "POST",
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(timeoutMs),
    };
    const reply = await fetch(`http://127.0.0.1:${this.port(member)}${path}`, init);
    if (reply.status !== 200) throw new Error(`HTTP ${reply.status}: ${await reply.text()}`);
    return (await reply.json()) as Answer;
  }
}

interface RaftLiteStatus {
  readonly state: string;
  readonly leader: string | null;
  readonly raft: { readonly lastIndex: number; readonly commitIndex: number };
}

export class RaftLiteCluster extends BenchCluster {
  readonly name = "Raft Lite";
  readonly dialect = "raft-lite";
  /** The folder whose sources the nodes run. */
  checkout = resolve(import.meta.dirname, "..");
  readonly #nodeOptions: readonly string[];

  /** `nodeOptions`: for Node itself. */
  constructor(...nodeOptions: readonly string[]) {
    super();
    this.#nodeOptions = nodeOptions;
  }

  protected commandLine(member: number): readonly [string, readonly string[]] {
    const id = "ABC".charAt(member);
    const peers = MEMBERS.filter((other) => other !== member).map(
      (other) => `http://127.0.0.1:${this.ports[other]}`,
    );
    const program = join(this.checkout, "bin/raft-lite.js");
    const flags = flagsOf({
      id,
      port: String(this.ports[member]),
      host: "127.0.0.1",
      peers: peers.join(","),
      "data-dir": join(this.directory, id),
    });
    return [process.execPath, [...this.#nodeOptions, program, "node", ...flags]];
  }

  protected async findLeader(): Promise<number | null> {
    const statuses = (await Promise.all(
      MEMBERS.map((member) => this.call(member, "/status?log=0")),
    )) as unknown as RaftLiteStatus[];
    const leader = statuses.findIndex(({ state }) => state === "Leader");
    const level = statuses.every(
      ({ raft, leader: followed }) =>
        followed === "ABC".charAt(leader) && raft.commitIndex === statuses[leader]?.raft.lastIndex,
    );
    return level ? leader : null;
  }

  async term(): Promise<number> {
    return Number((await this.call(0, "/status?log=0")).term);
  }

  async put(member: number, value: number, timeoutMs: number): Promise<void> {
    await this.call(member, "/command", { cmd: `SET key=${value}` }, timeoutMs);
  }
}

function flagsOf(flags: Readonly<Record<string, string>>): string[] {
  return Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
}

/** Sends `signal`, if one is given, and waits for the end of the process. */
async function gone(process: ChildProcess, signal?: NodeJS.Signals): Promise<void> {
  if (process.exitCode !== null || process.signalCode !== null) return;
  const exit = once(process, "exit");
  if (signal !== undefined) process.kill(signal);
  await exit;
}

/** null when etcd is not installed (Debian: apt-get install etcd-server). */
export function etcdVersion(): string | null {
  const { status, stdout } = spawnSync("etcd", ["--version"], { encoding: "utf8" });
  return status === 0 ? (/etcd Version: (\S+)/.exec(stdout)?.[1] ?? "unknown") : null;
}

/** etcd with its defaults (heartbeat 100 ms, election timeout 1000 ms), called through its JSON gateway. */
export class EtcdCluster extends BenchCluster {
  readonly name = "etcd";
  readonly dialect = "etcd";

  protected commandLine(member: number): readonly [string, readonly string[]] {
    const peerUrl = (of: number) => `http://127.0.0.1:${this.ports[3 + of]}`;
    const clientUrl = `http://127.0.0.1:${this.ports[member]}`;
    const flags = flagsOf({
      name: `m${member}`,
      "data-dir": join(this.directory, `m${member}`),
      "listen-peer-urls": peerUrl(member),
      "initial-advertise-peer-urls": peerUrl(member),
      "listen-client-urls": clientUrl,
      "advertise-client-urls": clientUrl,
      "initial-cluster": MEMBERS.map((of) => `m${of}=${peerUrl(of)}`).join(","),
      "initial-cluster-state": "new",
    });
    return ["etcd", flags];
  }

  protected async findLeader(): Promise<number | null> {
    const statuses = await Promise.all(
      MEMBERS.map((member) => this.call(member, "/v3/maintenance/status", {})),
    );
    const leaders = new Set(statuses.map(({ leader }) => leader));
    const indexes = statuses.map(({ raftIndex }) => Number(raftIndex));
    // The members' indexes may differ by a few entries at any time.
    if (leaders.size !== 1 || Math.max(...indexes) - Math.min(...indexes) > 10) return null;
    const [leader] = leaders;
    const found = statuses.findIndex(({ header }) => (header as { member_id?: string }).member_id === leader);
    return found < 0 ? null : found;
  }

  async term(): Promise<number> {
    return Number((await this.call(0, "/v3/maintenance/status", {})).raftTerm);
  }

  async put(member: number, value: number, timeoutMs: number): Promise<void> {
    const base64 = (text: string) => Buffer.from(text).toString("base64");
    await this.call(member, "/v3/kv/put", { key: base64("key"), value: base64(String(value)) }, timeoutMs);
  }
}
