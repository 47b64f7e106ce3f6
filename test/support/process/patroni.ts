import { execFile, spawnSync } from "node:child_process";
import { chmodSync, chownSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { hasTool } from "./find-tool.ts";
import { call } from "./http.ts";
import type { Running } from "./running.ts";
import type { Sandbox } from "./sandbox.ts";

/** Debian's own Python, which finds Debian's modules. */
export const PYTHON = "/usr/bin/python3";
const PATRONI = "/usr/bin/patroni";
const POSTGRES = "/usr/lib/postgresql/15/bin";
const FILES = {
  patroni: PATRONI,
  "python3-consul": "/usr/lib/python3/dist-packages/consul",
  "postgresql-15": `${POSTGRES}/postgres`,
};

/** The required Debian packages that are not installed. */
export const missingPackages: readonly string[] = Object.entries(FILES).flatMap(([name, path]) =>
  hasTool(path) ? [] : [name],
);

/** An environment without the user's CONSUL_HTTP_ADDR, PGHOST and proxies, which would point to other servers. */
export const BARE_ENV = { PATH: "/usr/bin:/bin", LC_ALL: "C.UTF-8" };
/** Patroni's `ttl`. Patroni requests sessions with half that TTL, and the minimum session TTL is 10 s. */
export const TTL_SECONDS = 20;
/** The uid of `nobody`, used because PostgreSQL refuses to run as root. */
const NOBODY = 65_534;

/** Patroni and its PostgreSQL on loopback. All in one sandbox form the cluster `shop`. */
export class Database {
  readonly patroni: Running;
  readonly #folder: string;
  readonly #port: number;
  readonly #apiPort: number;

  /** Starts a database. `store` is the host and port of the node that Patroni uses. */
  static async start(sandbox: Sandbox, name: string, store: string): Promise<Database> {
    return new Database(sandbox, name, store, await sandbox.ports(2));
  }

  private constructor(sandbox: Sandbox, name: string, store: string, ports: readonly number[]) {
    [this.#port, this.#apiPort] = ports as [number, number];
    this.#folder = sandbox.folder(name);
    const file = join(this.#folder, "patroni.yml");
    writeFileSync(file, JSON.stringify(this.#settings(name, store)));
    const isRoot = process.getuid?.() === 0;
    if (isRoot) {
      chmodSync(sandbox.directory, 0o711);
      for (const path of [this.#folder, file]) chownSync(path, NOBODY, NOBODY);
    }
    const options = {
      cwd: this.#folder,
      env: { ...BARE_ENV, HOME: this.#folder },
      ...(isRoot && { uid: NOBODY }),
    };
    this.patroni = sandbox.run(`Patroni ${name}`, PYTHON, [PATRONI, file], options);
    sandbox.atEnd(() => this.kill());
  }

  #settings(name: string, store: string): object {
    const at = (port: number) => ({ listen: `127.0.0.1:${port}`, connect_address: `127.0.0.1:${port}` });
    return {
      scope: "shop",
      name,
      consul: { host: store },
      restapi: at(this.#apiPort),
      watchdog: { mode: "off" },
      bootstrap: {
        dcs: { ttl: TTL_SECONDS, loop_wait: 2, retry_timeout: 9 },
        initdb: ["no-sync", { auth: "trust" }, { "wal-segsize": "1" }],
      },
      postgresql: {
        ...at(this.#port),
        bin_dir: POSTGRES,
        data_dir: join(this.#folder, "data"),
        authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
        basebackup: ["no-sync", { checkpoint: "fast" }],
        // With `mmap` a killed server leaves no files in /dev/shm.
        parameters: {
          unix_socket_directories: "",
          fsync: "off",
          shared_buffers: "8MB",
          dynamic_shared_memory_type: "mmap",
        },
      },
    };
  }

  /** Whether Patroni's health check reports this role. */
  async is(role: "primary" | "replica"): Promise<boolean> {
    return (await call(`http://127.0.0.1:${this.#apiPort}/${role}`)).status === 200;
  }

  async sql(statement: string): Promise<string> {
    const words = ["-XAtq", "-c", statement, `postgresql://postgres@127.0.0.1:${this.#port}/postgres`];
    return (await promisify(execFile)(`${POSTGRES}/psql`, words, { env: BARE_ENV })).stdout.trim();
  }

  /** kill -9 of Patroni and of the server, whose other processes then end by themselves. */
  async kill(): Promise<void> {
    this.patroni.signalGroup("SIGKILL");
    const file = join(this.#folder, "data/postmaster.pid");
    if (existsSync(file)) {
      const lines = readFileSync(file, "utf8").split("\n");
      rmSync(file);
      killIfThere(Number(lines[0]));
      // The seventh line has key and id of the server's shared memory, which would outlast it.
      const memory = lines[6]?.trim().split(/\s+/)[1];
      if (memory !== undefined) spawnSync("/usr/bin/ipcrm", ["-m", memory]);
    }
    await this.patroni.ended();
  }
}

function killIfThere(pid: number): void {
  try {
    // The pid is negative during initdb, which is killed with Patroni's process group.
    if (pid > 0) process.kill(pid, "SIGKILL");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}
