import { registerHooks } from "node:module";

/** With `node --import ./scripts/use-sources.ts FILE`, imports of "raft-lite" resolve to the TypeScript sources. */

const ENTRY = /^raft-lite(?:\/([a-z-]+))?$/;

registerHooks({
  resolve(specifier, context, nextResolve) {
    const [match, entry = "main"] = ENTRY.exec(specifier) ?? [];
    if (match === undefined) return nextResolve(specifier, context);
    return nextResolve(new URL(`../exports/${entry}.ts`, import.meta.url).href, context);
  },
});
