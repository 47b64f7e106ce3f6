// The bindings of all these Workers, as `wrangler types` declares them.
declare namespace Cloudflare {
  interface GlobalProps {
    mainModule: typeof import("../examples/seats/src/index.ts");
  }
  interface Env {
    SHOWS: DurableObjectNamespace<import("../examples/seats/src/index.ts").Show>;
    RAFT_GROUPS: DurableObjectNamespace<import("./stores/src/index.ts").Store>;
    STORES: DurableObjectNamespace<import("./lock/src/index.ts").Store>;
    ROOMS: DurableObjectNamespace<import("./presence/src/index.ts").Room>;
    DOORS: DurableObjectNamespace<import("./presence/src/index.ts").Door>;
    COPIES: R2Bucket;
  }
}
interface Env extends Cloudflare.Env {}
