import { createPrivateKey, KeyObject, randomBytes } from "node:crypto";
import { isIP } from "node:net";
import { NODE_USAGES } from "../../ec2-node/tls/identity.ts";
import { keyText } from "../../ec2-node/tls/pem-files.ts";
import { APPLE_MAX_DAYS } from "../../ec2-node/tls/settings.ts";

/** A certificate and its private key, as PEM. */
export interface Issued {
  readonly cert: string;
  readonly key: string;
}

export interface Issuer {
  readonly createCa: typeof createCa;
  readonly issueCertificate: typeof issueCertificate;
}

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const DAY_MS = 24 * 3_600_000;
const CA_DAYS = 7300;

/** Creates a CA that can sign node certificates, but not intermediate CAs. */
export async function createCa(): Promise<Issued> {
  const x509 = await loadLibrary();
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const cert = await x509.X509CertificateGenerator.createSelfSigned({
    // The name is random, so that two CAs in one file can be distinguished.
    name: `CN=Raft Lite CA ${randomBytes(4).toString("hex")}`,
    ...validFor(CA_DAYS),
    keys,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { cert: `${cert.toString().trim()}\n`, key: keyText(KeyObject.from(keys.privateKey)) };
}

/** A new key and certificate for a node at these names and IP addresses, signed by a CA of `createCa`. */
export async function issueCertificate(ca: Issued, hosts: readonly string[], days: number): Promise<Issued> {
  const x509 = await loadLibrary();
  const issuer = new x509.X509Certificate(ca.cert);
  const issuerKey = createPrivateKey(ca.key).export({ type: "pkcs8", format: "der" });
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const cert = await x509.X509CertificateGenerator.create({
    subject: "CN=Raft Lite node",
    issuer: issuer.subjectName,
    ...validFor(days),
    publicKey: keys.publicKey,
    signingKey: await crypto.subtle.importKey("pkcs8", issuerKey, ALGORITHM, false, ["sign"]),
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([...NODE_USAGES]),
      new x509.SubjectAlternativeNameExtension(
        hosts.map((value) => ({ type: isIP(value) ? "ip" : "dns", value }) as const),
      ),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return { cert: `${cert.toString().trim()}\n`, key: keyText(KeyObject.from(keys.privateKey)) };
}

/**
 * Returns a validity period that starts yesterday, for machines whose clocks are behind. Apple's systems reject a period
 * above APPLE_MAX_DAYS, counting its last second. So if `days` is within that limit, the period is capped to stay within it
 * despite the extra day.
 */
function validFor(days: number): { notBefore: Date; notAfter: Date } {
  const from = Date.now() - DAY_MS;
  const maxMs = days > APPLE_MAX_DAYS ? Number.POSITIVE_INFINITY : APPLE_MAX_DAYS * DAY_MS - 1000;
  return { notBefore: new Date(from), notAfter: new Date(from + Math.min((days + 1) * DAY_MS, maxMs)) };
}

/**
 * Loads the certificate library on demand, because most `ec2` commands never need it. It requires reflect-metadata to be
 * loaded first.
 */
async function loadLibrary(): Promise<typeof import("@peculiar/x509")> {
  await import("reflect-metadata");
  return import("@peculiar/x509");
}
