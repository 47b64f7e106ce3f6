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
  /** While a cluster changes to TLS: plain HTTP is served too, and spoken to peers that have no TLS yet. */
  readonly optional?: boolean | undefined;
}

/** macOS and iOS refuse a server's certificate that is valid for longer, regardless of its issuer. */
export const APPLE_MAX_DAYS = 825;
