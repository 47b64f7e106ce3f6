import { once } from "node:events";
import { writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import type { RequestOptions } from "node:https";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { TLSSocket } from "node:tls";
import type { Issued } from "../../../cli/certs/issue.ts";
import { issueCertificate } from "../../../cli/certs/issue.ts";

export interface TestSet {
  readonly files: { readonly certFile: string; readonly keyFile: string; readonly caFile: string };
  /** The PEM texts for a client that presents this certificate. */
  readonly pem: Issued & { readonly ca: string };
}

/** Writes a new certificate for 127.0.0.1. */
export async function writeSet(directory: string, ca: Issued, days = 30): Promise<TestSet> {
  const pem = { ...(await issueCertificate(ca, ["127.0.0.1"], days)), ca: ca.cert };
  const write = (name: keyof typeof pem) => {
    writeFileSync(join(directory, name), pem[name]);
    return join(directory, name);
  };
  return { pem, files: { certFile: write("cert"), keyFile: write("key"), caFile: write("ca") } };
}

/** Sends one request, on a new connection unless an agent is given. After an upgrade the socket stays open. */
export async function ask(
  url: string,
  options: RequestOptions,
  body = "",
): Promise<{ status: number | undefined; body: string; socket: TLSSocket; isResumed: boolean }> {
  const call = request(url, { agent: false, ...options }).end(body);
  const [reply] = (await Promise.race([once(call, "response"), once(call, "upgrade")])) as [IncomingMessage];
  const socket = reply.socket as TLSSocket;
  const status = reply.statusCode;
  return {
    status,
    socket,
    isResumed: socket.isSessionReused(),
    body: status === 101 ? "" : await text(reply),
  };
}
