import { X509Certificate } from "node:crypto";
import type { Issued } from "../tls/issue.ts";
import { certificatesOf, hostsOf, keyText, privateKeyOf } from "../tls/pem-files.ts";
import type { Account } from "./account.ts";
import type { FoundTls } from "./model.ts";

/** The key and the first certificate in one of the two parameters; null where it is missing. Throws `bad-tls-file`. */
export async function findIssued(account: Account, which: "ca" | "certificate"): Promise<Issued | null> {
  const Name = account.names[which];
  const found = await account.ask(/^ParameterNotFound$/, () =>
    account.ssm.getParameter({ Name, WithDecryption: true }),
  );
  if (found === undefined) return null;
  const file = { name: `the SSM parameter ${Name}`, text: found.Parameter?.Value ?? "" };
  return { cert: String(certificatesOf(file)[0]), key: keyText(privateKeyOf(file)) };
}

export async function findTls(account: Account): Promise<FoundTls> {
  const [ca, node] = await Promise.all([findIssued(account, "ca"), findIssued(account, "certificate")]);
  if (node === null) return { ca: ca?.cert ?? null, hosts: null };
  const certificate = new X509Certificate(node.cert);
  const isSigned = ca !== null && certificate.verify(new X509Certificate(ca.cert).publicKey);
  return { ca: ca?.cert ?? null, hosts: isSigned ? hostsOf(certificate) : [] };
}
