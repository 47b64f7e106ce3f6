import type { ObserveReply } from "../shared/http/observe/observe-reply.ts";

/** The base URL of the node, or the Worker, that has served the page at `href`. */
export function homeOf(href: string): string {
  const { origin, pathname } = new URL(href);
  return origin + pathname.replace(/(\/ui)?\/?$/, "");
}

/** Where this browser asks a member. `first`: the answer of `home`. `address`: the one that the nodes use. */
export function urlOf(home: string, first: ObserveReply, id: string, address: string): string {
  if (first.workerPath !== undefined) return `${new URL(home).origin}${first.workerPath}/${id}`;
  return id === first.node ? home : browserUrl(home, address);
}

/** A process's address, for the browser that has the page from `home`. */
export function browserUrl(home: string, address: string): string {
  const page = new URL(home);
  const url = new URL(address);
  // If the nodes list each other by loopback addresses, these mean the nodes' machine and not the browser's.
  if (isLoopback(url) && !isLoopback(page)) url.hostname = page.hostname;
  return url.href.replace(/\/$/, "");
}

/** Whether `home` is another address than that of the process that answered there: a proxy's, a tunnel's or a load balancer's. */
export function isProxied(home: string, { workerPath, raft }: ObserveReply): boolean {
  if (workerPath !== undefined) return false;
  const [page, own] = [new URL(home), new URL(browserUrl(home, raft.address))];
  return isLoopback(page) && isLoopback(own) ? page.port !== own.port : page.host !== own.host;
}

function isLoopback({ hostname }: URL): boolean {
  return /^(localhost|\[::1\]|127(\.\d+){3})$/.test(hostname);
}
