import { readFileSync } from "node:fs";
import { join } from "node:path";
import { rolldown } from "rolldown";
import { entryFiles } from "../../../package/support/public-api.ts";
import { CHECKOUT } from "../../../support/process/sandbox.ts";

const WRAPPER = "\0wrapper";

/**
 * The Worker as one module, as it would be deployed. `entry` is relative to the repository; examples import the package by
 * its name, which here is its sources. The classes named in `wrapped` get the depth limit and the delay of object-calls.ts.
 */
export async function bundle(entry: string, wrapped: readonly string[]): Promise<string> {
  const file = join(CHECKOUT, entry);
  const build = await rolldown({
    input: wrapped.length === 0 ? file : WRAPPER,
    plugins: [
      {
        name: "wrapper",
        resolveId: (id) => (id === WRAPPER ? id : null),
        load: (id) => (id === WRAPPER ? wrapperOf(file, wrapped) : null),
      },
    ],
    external: /^(cloudflare|node):/,
    platform: "neutral",
    resolve: {
      alias: Object.fromEntries(
        Object.entries(entryFiles()).map(([name, file]) => [`${name}$`, join(CHECKOUT, file)]),
      ),
    },
  });
  try {
    const { output } = await build.generate({ format: "esm" });
    return output[0].code;
  } finally {
    await build.close();
  }
}

function wrapperOf(file: string, classes: readonly string[]): string {
  const support = (name: string) => JSON.stringify(join(CHECKOUT, "test/worker/support", name));
  return [
    `import * as plain from ${JSON.stringify(file)};`,
    `import { withDelayRoute } from ${support("delaying-worker.ts")};`,
    `import { withPlatformCalls } from ${support("object-calls.ts")};`,
    `export * from ${JSON.stringify(file)};`,
    "export default withDelayRoute(plain.default);",
    ...classes.map((name) => `export const ${name} = withPlatformCalls(plain.${name});`),
  ].join("\n");
}

/** Returns the compatibility date and flags of wrangler.toml, so that tests use the same settings. */
export function compatibility(): { readonly date: string; readonly flags: string[] } {
  const toml = readFileSync(join(CHECKOUT, "wrangler.toml"), "utf8");
  const date = /^compatibility_date = "([^"]+)"$/m.exec(toml)?.[1];
  const flags = /^compatibility_flags = (\[.*\])$/m.exec(toml)?.[1] ?? "[]";
  if (date === undefined) throw new Error("wrangler.toml has no compatibility_date");
  return { date, flags: JSON.parse(flags) as string[] };
}
