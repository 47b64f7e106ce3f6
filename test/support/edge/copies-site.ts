import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Miniflare } from "miniflare";
import type { Sandbox } from "../process/sandbox.ts";
import { CHECKOUT } from "../process/sandbox.ts";
import { bundle, compatibility } from "./bundle.ts";
import { startMiniflare } from "./start-miniflare.ts";

interface Deployment {
  /** The source of the object's list of migrations. */
  readonly migrations?: string;
  /** The checkouts whose code the Worker, and each of A, B and C, run. */
  readonly folders?: readonly [string, string, string, string];
  /** The ids of the members that fail every call. */
  readonly down?: string;
}

function sourceOf({
  migrations = "",
  down = "",
  folders = [CHECKOUT, CHECKOUT, CHECKOUT, CHECKOUT],
}: Deployment): string {
  const imports = folders.flatMap((folder, at) =>
    ["main", "worker"].map(
      (name) => `import * as ${name}${at} from ${JSON.stringify(join(folder, `exports/${name}.ts`))};`,
    ),
  );
  return `
    import { DurableObject, env } from "cloudflare:workers";
    ${imports.join("\n")}
    const definition = {
      initial: () => ({ seats: new Map() }),
      migrations: [${migrations}],
      commands: {
        // Each seat takes about 700 bytes.
        book({ seats }, count) {
          while (count--) seats.set("seat-" + seats.size, { at: new Date(), note: crypto.randomUUID().repeat(19) });
          return seats.size;
        },
        index: (_state, _argument, { index }) => index,
      },
      reads: { count: ({ seats }) => seats.size },
    };
    const groupsOf = (main, worker) => worker.createRaftGroups(DurableObject, { env, machine: main.defineObject(definition), backups: { bucket: "COPIES" } });
    const [shows, ...members] = [${folders.map((_, at) => `groupsOf(main${at}, worker${at})`)}];
    export class Member extends DurableObject {
      constructor(state, env) {
        super(state, env);
        if (${JSON.stringify(down)}.includes(state.id.name[0])) throw new Error("down");
        return new members["ABC".indexOf(state.id.name[0])].Member(state, env);
      }
    }
    const saved = async () => await (await env.COPIES.get("copy")).text();
    const withoutIndex = (text) => text.replace(/"index":\\d+,/, "");
    const steps = {
      ping: async () => "pong",
      save: async (name) => (await env.COPIES.put("copy", await shows.export(name))).size,
      restore: async (name) => await shows.import(name, await saved()),
      equals: async (name) => withoutIndex(await shows.export(name)) === withoutIndex(await saved()),
      backUp: async (name) => Boolean(await shows.backUp(name)),
      backups: async (name) => (await shows.backups(name)).length,
      goBack: async (name) => Boolean((await shows.restore(name, { before: Date.now() })).undo),
    };
    export default {
      async fetch(request) {
        const [, name, step, argument] = new URL(request.url).pathname.split("/");
        const result = steps[step]?.(name) ?? shows.getByName(name)[step](argument);
        return Response.json((await result.catch((error) => error.code ?? error.stack)) ?? "done");
      },
    };`;
}

/** A Worker that saves objects in R2. Each deployment keeps the storage. */
export async function openCopiesSite(sandbox: Sandbox) {
  const [port, inspectorPort] = (await sandbox.ports(2)) as [number, number];
  const [url, entry, state] = [
    `http://127.0.0.1:${port}`,
    join(sandbox.directory, "worker.js"),
    sandbox.folder("state"),
  ];
  const { date, flags } = compatibility();
  let runtime: Miniflare | undefined;
  sandbox.atEnd(() => runtime?.dispose());
  return {
    inspectorPort,
    /** The folder with the Durable Objects and the bucket. */
    state,
    async stop() {
      await runtime?.dispose();
      runtime = undefined;
    },
    /** Requests GROUP/STEP/ARGUMENT, and returns the result or the error's code. */
    ask: async (path: string) => await (await fetch(`${url}/${path}`)).json(),
    async deploy(deployment: Deployment = {}) {
      await runtime?.dispose();
      writeFileSync(entry, sourceOf(deployment));
      runtime = await startMiniflare(url, state, {
        name: "shows",
        modules: true,
        script: await bundle(entry, []),
        compatibilityDate: date,
        compatibilityFlags: flags,
        durableObjects: { RAFT_GROUPS: { className: "Member", useSQLite: true } },
        r2Buckets: ["COPIES"],
        inspectorPort,
        handleStructuredLogs: () => undefined,
      });
    },
  };
}
