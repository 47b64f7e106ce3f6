import type { KeyObject } from "node:crypto";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { RaftLiteError } from "../../shared/errors.ts";
import { decodeText } from "../../shared/util/decode-text.ts";
import { ownerNote } from "../disk/file-owner.ts";

export interface PemFile {
  /** The flag and the path, for messages. */
  readonly name: string;
  readonly text: string;
}

export function badFile({ name }: Pick<PemFile, "name">, problem: string): RaftLiteError {
  return new RaftLiteError("bad-tls-file", `${name} ${problem}`);
}

/** Reads a PEM file. Throws `bad-tls-file`, like the other functions here. No error message includes the file's content. */
export function readPem(flag: string, path: string): PemFile {
  if (path.includes("-----BEGIN"))
    throw badFile({ name: flag }, "expects a file path, not the file's content");
  const name = `${flag} ${path}`;
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw badFile(
      { name },
      `cannot be read (${(error as NodeJS.ErrnoException).code})${ownerNote(error, path)}`,
    );
  }
  if (bytes.length === 0) throw badFile({ name }, "is empty");
  const text = (decodeText(bytes) ?? "").replace(/^[ \t]+/gm, "");
  if (!text.includes("-----BEGIN ")) {
    throw badFile({ name }, "is not PEM: it has no -----BEGIN line; openssl converts DER and PKCS #12");
  }
  if (/^-/m.test(text.replace(BLOCKS, "").replace(/^---\r?$/gm, ""))) {
    throw badFile({ name }, "is truncated: a -----BEGIN line has no -----END line");
  }
  return { name, text };
}

const BLOCKS = /-----BEGIN ([A-Z0-9 ]+)-----(?:(?!-----).)*-----END \1-----/gs;

function blocksOf(file: PemFile, label: "CERTIFICATE" | "PRIVATE KEY"): string[] {
  const blocks = [...file.text.matchAll(BLOCKS)];
  const wanted = blocks.filter((block) => block[1]!.endsWith(label)).map(([text]) => text);
  if (wanted.length > 0) return wanted;
  const other = blocks[0]?.[1]?.toLowerCase() ?? "other text";
  throw badFile(file, `holds no ${label.toLowerCase()}, but: ${other}`);
}

/** Returns the file's certificates in order. There is always at least one. */
export function certificatesOf(file: PemFile): X509Certificate[] {
  return blocksOf(file, "CERTIFICATE").map((block, at) => {
    try {
      return new X509Certificate(block);
    } catch {
      throw badFile(file, `is damaged: its certificate number ${at + 1} cannot be read`);
    }
  });
}

export function privateKeyOf(file: PemFile): KeyObject {
  const [block = ""] = blocksOf(file, "PRIVATE KEY");
  if (/BEGIN ENCRYPTED|,ENCRYPTED/.test(block)) {
    throw badFile(file, "is encrypted: remove its passphrase with openssl pkey -in OLD -out NEW");
  }
  try {
    return createPrivateKey(block);
  } catch {
    throw badFile(file, "is damaged, or is not a TLS key");
  }
}

export function keyText(key: KeyObject): string {
  return String(key.export({ type: "pkcs8", format: "pem" }));
}

/** Returns the certificate's expiry time, in milliseconds since 1970. */
export function endOf(certificate: X509Certificate): number {
  return certificate.validToDate.getTime();
}

/** The names and IP addresses that a certificate is for. */
export function hostsOf({ subjectAltName = "" }: X509Certificate): string[] {
  return subjectAltName.split(", ").flatMap((name) => /^(?:DNS|IP Address):(.+)$/.exec(name)?.[1] ?? []);
}
