import type { Request } from "miniflare";
import { fetch, Response } from "miniflare";

/** Cloudflare's statuses for a machine that it cannot connect to, and the status of a proxy whose node is down. */
const UNREACHABLE = [521, 522, 530, 502, 523] as const;
/** The statuses for a connection that broke. The machine may have acted on the request. */
const BROKEN = [520, 502] as const;

/** Returns a Worker's outgoing `fetch` as deployed: it never rejects, but responds with each of these statuses in turn. */
export function deployedFetch(): (request: Request) => Promise<Response> {
  let failures = 0;
  return async (request) => {
    try {
      return await fetch(request, { redirect: "manual" });
    } catch (error) {
      const isRefused = (error as { cause?: { code?: string } }).cause?.code === "ECONNREFUSED";
      const statuses = isRefused ? UNREACHABLE : BROKEN;
      const status = statuses[failures++ % statuses.length]!;
      return new Response(`error code: ${status}`, { status });
    }
  };
}
