import type { X509Certificate } from "node:crypto";
import { createSecureContext } from "node:tls";
import type { PemFile } from "./pem-files.ts";
import { badFile, certificatesOf, endOf, keyText, privateKeyOf, readPem } from "./pem-files.ts";
import type { TlsSettings } from "./settings.ts";

export interface TlsFiles {
  readonly cert: PemFile;
  readonly key: PemFile;
  readonly ca: PemFile | null;
}

/** A node's validated certificate, key and trusted CAs. */
export interface Identity {
  /** Options of node:tls. */
  readonly pem: { readonly cert: string; readonly key: string; readonly ca?: string[] };
  /** The earliest expiry of the certificate and its signers, in milliseconds since 1970. */
  readonly endsAt: number;
  /** Why nodes with the same CA file will reject this certificate, or null if no problem is known. */
  readonly flaw: string | null;
}

/** RFC 5280, 4.2.1.12: serverAuth and clientAuth. */
export const NODE_USAGES: readonly string[] = ["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2"];

/** Reads the certificate, key and CA files. Throws `bad-tls-file`. */
export function readTlsFiles({ certFile, keyFile, caFile }: TlsSettings): TlsFiles {
  return {
    cert: readPem("--tls-cert", certFile),
    key: readPem("--tls-key", keyFile),
    ca: caFile === undefined ? null : readPem("--tls-ca", caFile),
  };
}

/** Parses and validates the TLS files. Throws `bad-tls-file`. */
export function identityOf(files: TlsFiles): Identity {
  const chain = certificatesOf(files.cert);
  const own = chain[0]!;
  const key = privateKeyOf(files.key);
  const trusted = files.ca === null ? [] : certificatesOf(files.ca);
  if (!own.checkPrivateKey(key)) {
    throw chain.some((one) => one.checkPrivateKey(key))
      ? badFile(files.cert, "is in the wrong order: the node's own certificate comes first")
      : badFile(files.key, `does not match ${files.cert.name}: it is the key of another certificate`);
  }
  if (endOf(own) < Date.now()) throw badFile(files.cert, `expired on ${own.validToDate.toISOString()}`);
  if (own.validFromDate.getTime() > Date.now()) {
    throw badFile(files.cert, `is not valid before ${own.validFromDate.toISOString()}: check the clock`);
  }
  const pem = { cert: chain.join(""), key: keyText(key), ...(files.ca && { ca: trusted.map(String) }) };
  try {
    createSecureContext(pem);
  } catch (error) {
    throw badFile(files.cert, `was rejected by OpenSSL: ${(error as Error).message}`);
  }
  const path = signersOf(own, [...trusted.toSorted((a, b) => endOf(b) - endOf(a)), ...chain]);
  return { pem, endsAt: Math.min(...path.map(endOf)), flaw: flawOf(files, path, trusted) };
}

/** The certificate and its issuers, as far as they are known. For messages only: OpenSSL verifies connections. */
function signersOf(own: X509Certificate, known: readonly X509Certificate[]): X509Certificate[] {
  const path = [own];
  for (const last of path) {
    if (last.verify(last.publicKey)) break;
    const issuer = known.find((one) => last.checkIssued(one) && last.verify(one.publicKey));
    if (issuer !== undefined && !path.includes(issuer)) path.push(issuer);
  }
  return path;
}

function flawOf(
  { cert, ca }: TlsFiles,
  path: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): string | null {
  if (ca === null) return null;
  const root = path.at(-1)!;
  if (root.issuer !== root.subject || !trusted.some(({ raw }) => raw.equals(root.raw))) {
    return `${cert.name} is not signed by a root certificate in ${ca.name}`;
  }
  if (path.some((one) => endOf(one) < Date.now())) return `the CA that signed ${cert.name} has expired`;
  const usages = path[0]!.keyUsage ?? NODE_USAGES;
  if (NODE_USAGES.every((usage) => usages.includes(usage))) return null;
  return `${cert.name} needs both serverAuth and clientAuth as its extended key usage`;
}

/** Whether a CA that `before` trusts is missing in `after`. */
export function withdrawsTrust(before: Identity, after: Identity): boolean {
  return before.pem.ca?.some((one) => !after.pem.ca?.includes(one)) ?? false;
}
