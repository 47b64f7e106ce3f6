import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

/** The release that a new mirror has as its latest Node 26. */
export const MIRRORED_NODE = "26.15.1";

/** A mirror of Node's download site, in the official layout. No test may contact the site itself. */
export class NodeMirror {
  /** The content of each path. */
  readonly files = new Map<string, string | Uint8Array>();
  /** The paths that were requested. */
  readonly requests: string[] = [];
  #versions: string[] = [];

  constructor(versions: readonly string[] = ["24.21.0", "26.9.0", MIRRORED_NODE, "27.1.0"]) {
    for (const version of versions) this.publish(version);
  }

  /** Adds a release. A tarball that is not given holds only its own name. */
  publish(version: string, tarballs: Readonly<Record<string, Uint8Array>> = {}): void {
    const folders = [`v${version}`, `latest-v${Number.parseInt(version, 10)}.x`];
    const kinds = ["darwin-arm64.tar.gz", "linux-arm64.tar.gz", "linux-x64.tar.gz", "linux-x64.tar.xz"];
    const sums = kinds.map((kind) => {
      const name = `node-v${version}-${kind}`;
      const content = tarballs[kind] ?? name;
      for (const folder of folders) this.files.set(`/${folder}/${name}`, content);
      return `${createHash("sha256").update(content).digest("hex")}  ${name}\n`;
    });
    for (const folder of folders) this.files.set(`/${folder}/SHASUMS256.txt`, sums.join(""));
    this.#versions = [version, ...this.#versions];
    const index = this.#versions.map((one) => ({ version: `v${one}`, files: ["linux-arm64", "linux-x64"] }));
    this.files.set("/index.json", JSON.stringify(index));
  }

  /** Answers without a network, for tests in virtual time. */
  readonly fetch: typeof fetch = async (url) => {
    const content = this.#read(new URL(String(url)).pathname);
    return content === undefined ? new Response(null, { status: 404 }) : new Response(Buffer.from(content));
  };

  /** Serves the files on loopback, or at a socket file. `url` is the value for NODEJS_ORG_MIRROR on loopback. */
  async listen(socket?: string): Promise<{ readonly url: string; close(): void }> {
    const server = createServer((request, response) => {
      const content = this.#read(request.url!);
      response.writeHead(content === undefined ? 404 : 200, { connection: "close" }).end(content);
    });
    await once(
      server.listen(socket === undefined ? { host: "127.0.0.1", port: 0 } : { path: socket }),
      "listening",
    );
    return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, close: () => server.close() };
  }

  #read(path: string): string | Uint8Array | undefined {
    this.requests.push(path);
    return this.files.get(path);
  }
}
