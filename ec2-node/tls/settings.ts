/** Paths to PEM files. The node reloads the files when they change. */
export interface TlsSettings {
  /** The node's certificate, followed by any intermediate certificates. */
  readonly certFile: string;
  readonly keyFile: string;
  /**
   * Nodes must authenticate to each other with a certificate from one of these CAs. By default no client certificate is
   * required, and Node's built-in CAs are trusted.
   */
  readonly caFile?: string | undefined;
  /**
   * For migrating a cluster to TLS. If true, the node also serves plain HTTP, and uses plain HTTP for peers that do not use
   * TLS yet.
   */
  readonly optional?: boolean | undefined;
}

/** The longest validity that macOS and iOS accept for a server certificate, regardless of its issuer. */
export const APPLE_MAX_DAYS = 825;
