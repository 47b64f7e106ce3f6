import { writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { post } from "../test/support/process/http.ts";
import type { Sandbox } from "../test/support/process/sandbox.ts";
import { CHECKOUT } from "../test/support/process/sandbox.ts";
import { keyOf, randomText } from "./requests.ts";

/**
 * Long logs for Durable Objects. Miniflare takes less than a thousand requests a second, so a million commands are given to a
 * route of the object's own, which carries out each as one entry.
 */

const COMMANDS_PER_REQUEST = 500;

/** Writes the Worker of the release in `folder`, with that route and the code in `more`. Returns its entry for `MiniflareEdge`. */
export function writeCommandsWorker(sandbox: Sandbox, folder: string, more = ""): string {
  const main = JSON.stringify(join(folder, "worker/main.ts"));
  const file = join(sandbox.directory, "commands-worker.js");
  writeFileSync(
    file,
    `import { RaftObject as Plain } from ${main};
    export { default } from ${main};
    ${more}
    export class RaftObject extends Plain {
      fetch(request) {
        return request.url.endsWith("/commands") ? this.executeAll(request) : super.fetch(request);
      }
      async executeAll(request) {
        const commands = await request.json();
        await Promise.all(commands.map((command) => this.node.execute(command, { timeoutMs: 60000 })));
        return new Response();
      }
    }`,
  );
  return relative(CHECKOUT, file);
}

/** Sets `keys` keys in turn, by `count` commands, at the object that has this URL. */
export async function executeMany(
  url: string,
  count: number,
  keys: number,
  valueBytes: number,
): Promise<void> {
  for (let done = 0; done < count; done += COMMANDS_PER_REQUEST) {
    const commands = Array.from(
      { length: Math.min(COMMANDS_PER_REQUEST, count - done) },
      (_, at) => `SET ${keyOf((done + at) % keys)}=${randomText(valueBytes)}`,
    );
    const { status, text } = await post(`${url}/commands`, commands);
    if (status !== 200) throw new Error(`commands failed: ${status} ${text}`);
  }
}
