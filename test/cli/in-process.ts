import type { EventEmitter } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import type { Command } from "commander";
import { expect, vi } from "vitest";
import { runProgram } from "../../cli/support/arguments/program.ts";
import type { HostedNode } from "../../ec2-node/start-node.ts";
import { startNode } from "../../ec2-node/start-node.ts";
import type { StartNodeOptions } from "../../ec2-node/start-node-options.ts";
import type { KeyValueStore } from "../../shared/store/key-value-store.ts";
import type { Sandbox } from "../support/process/sandbox.ts";
import { BIN } from "../support/process/sandbox.ts";

/** Tools for tests that run a command line through the real parser, without the cost of a process. */

export interface Outcome {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Run {
  readonly ended: Promise<Outcome>;
  /** Calls the command's SIGTERM listeners. */
  terminate(): void;
}

/**
 * Starts `raft-lite NAME WORDS`, where NAME is the name of `command`. `variables` replace all RAFT_ variables. The command
 * takes over this process's arguments and output until it ends, so only one can run at a time.
 */
export function startInProcess(
  command: Command,
  words: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): Run {
  const { argv, env, exitCode } = process;
  const inherited = Object.entries(env).filter(([name]) => !/^raft/i.test(name));
  process.env = { ...Object.fromEntries(inherited), ...variables };
  process.argv = [process.execPath, BIN, command.name(), ...words];
  process.exitCode = undefined;
  const [stdout, stderr] = [capture(process.stdout), capture(process.stderr)];
  const exit = vi.spyOn(process, "exit").mockReturnValue(undefined as never);
  const added = watchListeners(process, process.stdout, process.stderr);
  let listeners: Listener[] | undefined;
  const ended = runProgram([command])
    .then(() => ({ code: Number(exit.mock.calls[0]![0]), stdout: stdout.text(), stderr: stderr.text() }))
    .finally(() => {
      for (const spy of [exit, stdout.spy, stderr.spy]) spy.mockRestore();
      Object.assign(process, { argv, env, exitCode });
      listeners = added();
      for (const { emitter, event, listener } of listeners) emitter.off(event, listener);
    });
  const terminate = () => {
    for (const { event, listener } of listeners ?? added()) if (event === "SIGTERM") listener();
  };
  return { ended, terminate };
}

/** Runs a command to its end. `address` is its RAFT_ADDRESS, which keeps a command that calls a cluster off the default port. */
export function runInProcess(command: Command, words: readonly string[], address?: string): Promise<Outcome> {
  return startInProcess(command, words, address === undefined ? {} : { RAFT_ADDRESS: address }).ended;
}

function capture(stream: NodeJS.WriteStream) {
  const chunks: Buffer[] = [];
  const spy = vi.spyOn(stream, "write").mockImplementation((chunk, ...rest: unknown[]) => {
    chunks.push(Buffer.from(chunk));
    const done = rest.at(-1);
    if (typeof done === "function") done();
    return true;
  });
  return { spy, text: () => String(Buffer.concat(chunks)) };
}

interface Listener {
  readonly emitter: EventEmitter;
  readonly event: string | symbol;
  readonly listener: () => void;
}

/** Returns a function that lists the listeners that have been added since this call. */
function watchListeners(...emitters: EventEmitter[]): () => Listener[] {
  const all = () =>
    emitters.flatMap((emitter) =>
      emitter
        .eventNames()
        .flatMap((event) =>
          emitter.listeners(event).map((listener) => ({ emitter, event, listener }) as Listener),
        ),
    );
  const before = new Set(all().map(({ listener }) => listener));
  return () => all().filter(({ listener }) => !before.has(listener));
}

/** Matches an outcome with this exit code, nothing on stdout, and `text` somewhere on stderr. */
export function said(code: number, text: string): Outcome {
  return { code, stdout: "", stderr: expect.stringContaining(text) };
}

/** Starts a node on a free loopback port, by default in the sandbox's folder `id`. It stops with the sandbox. */
export async function startNodeIn(
  sandbox: Sandbox,
  id: string,
  options: Partial<StartNodeOptions<KeyValueStore>> = {},
): Promise<HostedNode<KeyValueStore>> {
  const dataDir = join(sandbox.directory, id);
  const node = await startNode({ id, host: "127.0.0.1", port: 0, dataDir, trace: false, ...options });
  sandbox.atEnd(() => node.stop());
  return node;
}

/** Returns the content of each file below `directory`, by its relative path. Each byte is one character. */
export function filesIn(directory: string): Record<string, string> {
  const paths = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(
    paths.map((path) => [relative(directory, path).replaceAll("\\", "/"), readFileSync(path, "latin1")]),
  );
}
