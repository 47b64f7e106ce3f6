import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client } from "../../../../shared/client/client.ts";
import type { Sandbox } from "../../../support/process/sandbox.ts";
import { startNodeIn } from "../../in-process.ts";

/** Writes the backup of a real node with one key to a file in the sandbox, and returns its path. */
export async function backupFile(sandbox: Sandbox, name: string): Promise<string> {
  const node = await startNodeIn(sandbox, name);
  await new Client({ nodes: [node.url] }).put("name", name);
  const file = join(sandbox.directory, `${name}.backup`);
  writeFileSync(file, Buffer.from(await (await fetch(`${node.url}/v1/backup`)).arrayBuffer()));
  await node.stop();
  return file;
}
