import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import { Header } from "tar/core/raw";
import type { Architecture, Bundle, NodeRelease } from "./model.ts";

/** How a release of Node is named, and how it becomes part of a bundle. */

export const ARCHITECTURES: readonly Architecture[] = ["x64", "arm64"];

/** What `uname -m` prints on an instance. */
const MACHINES: Readonly<Record<Architecture, string>> = { x64: "x86_64", arm64: "aarch64" };
const TAR_BLOCK_BYTES = 512;
/** Where a gzip header names the operating system, and the value for none (RFC 1952, 2.3.1). */
const [GZIP_OS_AT, GZIP_NO_OS] = [9, 255];

/** The official name of a tarball. It is the one with gzip, because Amazon Linux may lack xz. */
export function tarballName(version: string, architecture: Architecture): string {
  return `node-v${version}-linux-${architecture}.tar.gz`;
}

/** A tarball's key in the bucket. It is among the bundles, so that the policies for those cover it. */
export function tarballKey({ version, sha256 }: NodeRelease, architecture: Architecture): string {
  return `bundles/${sha256[architecture]}.${tarballName(version, architecture)}`;
}

/**
 * Returns `bundle` with one more file, which tells bundle/install.sh where its Node is. The bundle's hash then identifies the
 * Node too. So a new Node is installed and rolled back like any release, also by the scripts and commands of 0.13.
 */
export function withNode(bundle: Bundle, node: NodeRelease, bucket: string): Bundle {
  const lines = ARCHITECTURES.map(
    (one) => `${MACHINES[one]} ${node.sha256[one]} s3://${bucket}/${tarballKey(node, one)}\n`,
  );
  const bytes = Buffer.concat([firstEntry("node-tarballs", Buffer.from(lines.join(""))), bundle.bytes]);
  return { bytes, sha256: createHash("sha256").update(bytes).digest("hex"), version: bundle.version, node };
}

/**
 * Returns the bytes that add a file to a .tar.gz when they are put before it: gzip reads such a concatenation as one stream.
 * They are not compressed, because zlib's output differs between machines, and the hash must not.
 */
function firstEntry(path: string, content: Buffer): Buffer {
  const entry = Buffer.alloc(TAR_BLOCK_BYTES * (1 + Math.ceil(content.length / TAR_BLOCK_BYTES)));
  const mtime = new Date("2000-01-01T00:00:00Z");
  new Header({ path, type: "File", mode: 0o644, uid: 0, gid: 0, size: content.length, mtime }).encode(entry);
  content.copy(entry, TAR_BLOCK_BYTES);
  const member = gzipSync(entry, { level: 0 });
  member[GZIP_OS_AT] = GZIP_NO_OS;
  return member;
}
