import { execFileSync } from "node:child_process";
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, delimiter, dirname, join } from "node:path";
import { INSTALL } from "../../support/install-page.ts";
import { CHECKOUT, NODE } from "../../support/process/sandbox-test.ts";
import { OLDEST_NODE } from "../../support/stock-node.ts";
import { packedTarball } from "../support/packed-tarball.ts";

/** The Node versions to test besides the current one: the oldest supported, and those in RAFT_LITE_TEST_NODES, e.g. "26.2.0 26.10.0". */
const VERSIONS = [OLDEST_NODE, ...(process.env.RAFT_LITE_TEST_NODES?.split(" ") ?? [])];

/** The entry points that also work in CommonJS projects. */
export const COMMONJS_ENTRIES: readonly string[] = [
  "raft-lite",
  "raft-lite/client",
  "raft-lite/client/node",
  "raft-lite/node-host",
  "raft-lite/testing",
];

/** A CommonJS program that prints `true` if `require` and `import` give the same exports for each of these entry points. */
export const HAS_ONE_COPY: string = `
  const same = ${JSON.stringify(COMMONJS_ENTRIES)}.map(async (entry) => {
    const imported = await import(entry);
    return Object.keys(imported).every((name) => imported[name] === require(entry)[name]);
  });
  Promise.all(same).then((all) => console.log(String(all.every(Boolean))));`;

export const CURRENT = "the current Node";
export const RUNTIME_NAMES: readonly string[] = [...VERSIONS.map((version) => `Node ${version}`), CURRENT];

/** An empty project with the packed package installed. */
export class Project {
  readonly home = mkdtempSync(join(tmpdir(), "raft-lite-package-"));
  readonly directory = join(this.home, "project with a space");
  /** The package's own folder. */
  readonly installed = join(this.directory, "node_modules/raft-lite");
  readonly tarball: string;
  readonly #runtimes = new Map<string, string>([[CURRENT, NODE]]);

  constructor() {
    try {
      this.tarball = this.#prepare();
    } catch (error) {
      this.dispose();
      throw error;
    }
  }

  #prepare(): string {
    const tarball = pack(this.home);
    this.#install(this.directory, tarball);
    return tarball;
  }

  /** Returns the executable of CURRENT or of a name such as "Node 26.6.0", and installs it on first use. */
  runtime(name: string): string {
    const installed = this.#runtimes.get(name);
    if (installed !== undefined) return installed;
    const version = /^Node (\d+\.\d+\.\d+)$/.exec(name)?.[1];
    if (version === undefined) throw new Error(`unknown runtime: ${name}`);
    const runtime = this.#installNode(version);
    this.#runtimes.set(name, runtime);
    return runtime;
  }

  /** Returns an environment whose PATH resolves `node` to this executable. */
  environment(node: string): NodeJS.ProcessEnv {
    const elsewhere = (process.env.PATH ?? "").split(delimiter).filter((path) => !path.startsWith(CHECKOUT));
    return { ...process.env, PATH: [dirname(node), ...elsewhere].join(delimiter), NODE_OPTIONS: "" };
  }

  write(name: string, content: string): string {
    const path = join(this.directory, name);
    writeFileSync(path, content);
    return path;
  }

  dispose(): void {
    rmSync(this.home, { recursive: true, force: true });
  }

  #install(directory: string, spec: string): void {
    run("mkdir", ["-p", directory], this.home);
    run("sh", ["-ec", INSTALL.emptyProject], directory);
    run("npm", ["install", "--no-audit", "--no-fund", "--prefer-offline", spec], directory);
  }

  #installNode(version: string): string {
    const name = `node-${process.platform}-${process.arch}`;
    const directory = join(this.home, `node ${version}`);
    this.#install(directory, `${name}@${version}`);
    return join(directory, "node_modules", name, "bin/node");
  }
}

/** Puts the package into a directory, and returns the archive's path. */
export function pack(directory: string): string {
  const packed = packedTarball();
  const copy = join(directory, basename(packed));
  copyFileSync(packed, copy);
  return copy;
}

/** Runs a program and returns its stdout. If it fails, throws an error with all its output. */
export function run(
  command: string,
  args: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv = process.env,
): string {
  try {
    return execFileSync(command, args, { cwd, env, encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });
  } catch (error) {
    const { stdout, stderr } = error as { stdout: string; stderr: string };
    throw new Error(`${command} ${args.join(" ")} failed:\n${stdout}${stderr}`, { cause: error });
  }
}
