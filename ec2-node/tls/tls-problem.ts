import { fieldsOf } from "../../shared/util/json.ts";

/** The error code for a plain HTTP request to a TLS port. */
export const TLS_REQUIRED = "tls-required";

const UNTRUSTED = /SELF_SIGNED|^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|^CERT_(SIGNATURE_FAILURE|UNTRUSTED)$/;

/** Whether the other side answered the handshake with something that is not TLS. */
export function speaksNoTls(error: unknown): boolean {
  return error instanceof Error && /wrong version number|packet length too long/.test(error.message);
}

/**
 * Explains Node's error code for a rejected certificate, or returns null for other codes. `caFlag` is the name of the flag
 * that sets the trusted CAs.
 */
export function certificateProblem(code: string, caFlag: string): string | null {
  if (UNTRUSTED.test(code)) return `its certificate is not signed by a CA in ${caFlag}`;
  if (code === "CERT_HAS_EXPIRED") return "its certificate has expired";
  if (code === "CERT_NOT_YET_VALID") return "its certificate is not valid yet: check the clocks";
  if (code === "INVALID_PURPOSE") return "its certificate is not for both serverAuth and clientAuth";
  return null;
}

/** Explains a failed TLS handshake, in which case no request was sent. Returns null for other errors. */
export function tlsProblem(error: unknown, caFlag: string): string | null {
  if (speaksNoTls(error)) return "it speaks plain HTTP, not TLS";
  const { code, host, cert } = fieldsOf(error);
  if (code !== "ERR_TLS_CERT_ALTNAME_INVALID") return certificateProblem(String(code), caFlag);
  return `its certificate is not for ${host}, but for ${fieldsOf(cert).subjectaltname ?? "no address"}`;
}
