import { build } from "esbuild";
import { expect, test } from "vitest";

/** Bundles one export, and returns which source files of `connect` and of the state encoding end up in the bundle. */
async function objectFiles(name: string, entry: string): Promise<string[]> {
  const { metafile } = await build({
    stdin: { contents: `export { ${name} } from "../../exports/${entry}";`, resolveDir: import.meta.dirname },
    bundle: true,
    format: "esm",
    packages: "external",
    metafile: true,
    write: false,
  });
  return Object.entries(Object.values(metafile.outputs)[0]!.inputs)
    .filter(
      ([file, { bytesInOutput }]) => bytesInOutput > 0 && /object|state-|value-copy|prototype-of/.test(file),
    )
    .map(([file]) => file);
}

test.each(["client.ts", "client-node.ts"])(
  "a bundle of `createClient` from %s contains no code for `connect` or object state",
  async (entry) => {
    expect(await objectFiles("createClient", entry)).toEqual([]);
    expect(await objectFiles("connect", entry)).toContain("shared/util/state-text.ts");
  },
);
