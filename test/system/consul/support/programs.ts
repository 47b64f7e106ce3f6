import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Cluster } from "../../../support/process/cluster.ts";
import { findTool } from "../../../support/process/find-tool.ts";
import type { StartCluster } from "../../../support/process/hosts.ts";
import type { Running } from "../../../support/process/running.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { CHECKOUT } from "../../../support/process/sandbox.ts";
import type { TestNode } from "../../../support/process/test-node.ts";

const ADDRESS_IN_DOCS = "127.0.0.1:8000";

export interface Store {
  readonly cluster: Cluster<TestNode>;
  /** A follower, if there is one. */
  readonly node: TestNode;
  /** The address to pass to programs: the host and port of `node`, or of the Worker. */
  readonly address: string;
}

export async function openStore(sandbox: Sandbox, start: StartCluster, ids: string): Promise<Store> {
  const cluster = await start(sandbox, ids);
  const leader = await cluster.leader();
  const node = cluster.others(leader)[0] ?? leader;
  return { cluster, node, address: new URL(node.url).host };
}

/** The first block of code below a heading of docs/guides/consul.md, with the store's address. */
export function linesOfDocs(heading: string, { address }: Store): string {
  const page = readFileSync(join(CHECKOUT, "docs/guides/consul.md"), "utf8");
  const [, section = ""] = page.split(`### ${heading}\n`);
  const [, lines = ""] = /^```\w+\n(.*?)^```/ms.exec(section) ?? [];
  if (!lines.includes(ADDRESS_IN_DOCS)) throw new Error(`no lines with ${ADDRESS_IN_DOCS} below ${heading}`);
  return lines.replaceAll(ADDRESS_IN_DOCS, address);
}

export function isMissing(name: string): boolean {
  return findTool(name) === null;
}

/** A program of the PATH, in a folder of its own. It has none of the user's settings, and checks for no updates. */
export class Program {
  readonly folder: string;
  readonly #sandbox: Sandbox;
  readonly #name: string;
  readonly #env: NodeJS.ProcessEnv;

  constructor(sandbox: Sandbox, name: string, { address }: Store) {
    this.folder = sandbox.folder(name);
    this.#sandbox = sandbox;
    this.#name = name;
    this.#env = {
      PATH: process.env.PATH,
      HOME: this.folder,
      TMPDIR: this.folder,
      CONSUL_HTTP_ADDR: address,
      CHECKPOINT_DISABLE: "1",
      AWS_EC2_METADATA_DISABLED: "true",
      TF_INPUT: "0",
      TF_CLI_ARGS: "-no-color",
    };
  }

  start(...words: string[]): Running {
    return this.#sandbox.run(this.#name, this.#name, words, { cwd: this.folder, env: this.#env });
  }

  /** Runs the program and resolves with its stdout. Rejects unless the exit code is 0. */
  async run(...words: string[]): Promise<string> {
    const running = this.start(...words);
    const { code } = await running.ended();
    if (code !== 0) throw new Error(`${this.#name} ${words.join(" ")}: exit code ${code}: ${running.stderr}`);
    return running.stdout.trim();
  }
}

/** A shell command that prints `held`, and ends when the file exists. */
export function holdUntil(file: string): string {
  return `echo held; until [ -e ${file} ]; do sleep 0.1; done`;
}
