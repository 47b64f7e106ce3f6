import { execFileSync } from "node:child_process";
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, delimiter, dirname, join } from "node:path";
import { INSTALL } from "../../support/install-page.ts";
import { CHECKOUT, NODE } from "../../support/process/sandbox-test.ts";
import { packedTarball } from "../support/packed-tarball.ts";

/** A Node that runs the package. */
interface Runtime {
  readonly node: string;
  /** The Node flags that a program needs to start an embedded node. The command line sets them itself. */
  readonly options: readonly string[];
}

/**
 * The Node versions to test besides the pinned one: the oldest that package.json supports, the active LTS release, and those in
 * RAFT_LITE_TEST_NODES, e.g. "22.13.0 26.10.0".
 */
const VERSIONS = ["22.12.0", "26.15.1", ...(process.env.RAFT_LITE_TEST_NODES?.split(" ") ?? [])];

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

export const PINNED = "the pinned Node";
export const RUNTIME_NAMES: readonly string[] = [...VERSIONS.map((version) => `Node ${version}`), PINNED];

/** An empty project with the packed package installed. */
export class Project {
  readonly home = mkdtempSync(join(tmpdir(), "raft-lite-package-"));
  readonly directory = join(this.home, "project with a space");
  /** The package's own folder. */
  readonly installed = join(this.directory, "node_modules/raft-lite");
  readonly tarball: string;
  readonly #runtimes = new Map<string, Runtime>();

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
    this.#runtimes.set(PINNED, { node: NODE, options: [] });
    return tarball;
  }

  /** Returns one of RUNTIME_NAMES, and installs it on first use. */
  runtime(name: string): Runtime {
    const installed = this.#runtimes.get(name);
    if (installed !== undefined) return installed;
    const version = VERSIONS.find((one) => name === `Node ${one}`);
    if (version === undefined) throw new Error(`unknown runtime: ${name}`);
    const runtime = this.#installNode(version);
    this.#runtimes.set(name, runtime);
    return runtime;
  }

  /** Returns an environment whose PATH resolves `node` to this runtime. */
  environment({ node }: Runtime): NodeJS.ProcessEnv {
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

  #installNode(version: string): Runtime {
    const name = `node-${process.platform}-${process.arch}`;
    const directory = join(this.home, `node ${version}`);
    this.#install(directory, `${name}@${version}`);
    return {
      node: join(directory, "node_modules", name, "bin/node"),
      options: [
        "--disable-warning=ExperimentalWarning",
        ...(version === "22.12.0" ? ["--experimental-sqlite"] : []),
      ],
    };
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
