import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathProblem } from "../../ec2-node/disk/file-names.ts";
import { makeDirectory } from "../../ec2-node/disk/make-directory.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { CLUSTER_FILE } from "../support/cluster/default-cluster.ts";
import { removalLine } from "../support/terminal/shell-text.ts";
import type { StartLine } from "./start-line.ts";

/**
 * Makes the directory of a local cluster, or checks that an existing one holds a cluster of `count` nodes: the number
 * of voters cannot change later. Throws errors of one line.
 */
export function claimClusterDirectory(directory: string, count: number, line: StartLine): void {
  const file = join(directory, CLUSTER_FILE);
  const problem = pathProblem(directory);
  if (problem !== null) throw unusable(directory, new Error(problem), line);
  try {
    makeDirectory(directory);
    writeFileSync(file, `${JSON.stringify({ nodes: count })}\n`, { flag: "wx" });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw unusable(directory, error, line);
    const found = readCount(directory, file, line);
    if (found === count) return;
    throw new RaftLiteError(
      "other-cluster-size",
      `${directory} contains a ${found}-node cluster, not a ${count}-node cluster; ` +
        `start it with \`${line({ "--nodes": found })}\`, ` +
        `pass a different --data-dir, or reset it with ${removalLine(directory)}`,
    );
  }
}

function readCount(directory: string, file: string, line: StartLine): number {
  try {
    const note = JSON.parse(readFileSync(file, "utf8")) as { nodes?: unknown } | null;
    if (typeof note?.nodes === "number") return note.nodes;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw unusable(directory, error, line);
  }
  throw new RaftLiteError(
    "data-directory-unusable",
    `${file} does not contain a valid node count; ` +
      `write {"nodes":3} to it, or reset the cluster with ${removalLine(directory)}`,
  );
}

function unusable(directory: string, error: unknown, line: StartLine): RaftLiteError {
  const { code, message } = error as NodeJS.ErrnoException;
  return new RaftLiteError(
    "data-directory-unusable",
    `cannot use ${directory} (${code ?? message}); choose a writable DIR and run: ${line({ "--data-dir": "DIR" })}`,
    { cause: error },
  );
}
