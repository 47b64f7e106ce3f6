/** The part of the output of `wrangler types` that examples/seats uses. */

interface Env extends Cloudflare.Env {}

declare namespace Cloudflare {
  interface Env {
    SHOWS: DurableObjectNamespace<import("./seats/src/index.ts").Show>;
    COPIES: R2Bucket;
  }
  interface GlobalProps {
    mainModule: typeof import("./seats/src/index.ts");
    durableNamespaces: "Show";
  }
}
