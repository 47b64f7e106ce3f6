import { delimiter, join } from "node:path";
import { condaPackage } from "./conda.ts";

// Releases of Node as people install them. conda-forge's packages contain the npm that each release comes with.

/** Too old for Raft Lite. AWS CloudShell has it. */
export const NODE_20 = "20.20.2";
/** Too old for Raft Lite. The instances of release 0.13 have it. */
export const NODE_24 = "24.16.0";
/** The oldest release that package.json allows. */
export const OLDEST_NODE = "26.6.0";
export const NODE_26 = "26.10.0";

export const stockNode = (version: string): string => condaPackage("nodejs", version);

/** A flag that makes this Node report another version, and perhaps that it is Bun or Deno. It also fits into NODE_OPTIONS. */
export function reportingNode(version: string, runtime?: "bun" | "deno"): string {
  const versions = Object.entries({ node: version, ...(runtime && { [runtime]: "1.0.0" }) });
  const code = versions.map(
    ([name, value]) => `Object.defineProperty(process.versions,'${name}',{value:'${value}'})`,
  );
  return `--import=data:text/javascript,${code.join(";")}`;
}

/** The environment of a user's shell, whose `node` and `npm` are those in `prefix`. Nothing of the running npm is left in it. */
export function shellWith(prefix: string): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(npm_(?!config_registry$)|VITEST|TEST_BUILDS$|INIT_CWD$|NODE$|NODE_ENV$)/.test(name),
  );
  const path = (process.env.PATH ?? "").split(delimiter).filter((one) => !one.includes("node_modules"));
  return {
    ...Object.fromEntries(inherited),
    PATH: [join(prefix, "bin"), ...path].join(delimiter),
    npm_config_update_notifier: "false",
    npm_config_audit: "false",
    npm_config_fund: "false",
    WRANGLER_SEND_METRICS: "false",
    WRANGLER_HIDE_BANNER: "true",
    CLOUDFLARE_CF_FETCH_ENABLED: "false",
  };
}
