/** Paths of PEM files. A node reads them again when they change. */
export interface TlsSettings {
  /** The node's certificate, then any intermediate ones. */
  readonly certFile: string;
  readonly keyFile: string;
  /**
   * Nodes must present each other a certificate from one of these CAs. By default no client certificate is required, and
   * Node's own CAs are trusted.
   */
  readonly caFile?: string | undefined;
  /**
   * For migrating a cluster to TLS. If true, the node also serves plain HTTP, and uses plain HTTP for peers that have no TLS
   * yet.
   */
  readonly optional?: boolean | undefined;
}

/** The longest validity that macOS and iOS accept for a server certificate, regardless of its issuer. */
export const APPLE_MAX_DAYS = 825;
