/** The TLS certificates and key, as PEM strings. */
export interface TlsOptions {
  /** The certificates of the CAs that sign the server certificates. */
  readonly ca: string | readonly string[];
  /**
   * The client certificate and its key. A `dqlited` server that uses TLS requires them, unless it
   * is configured to let users log in with passwords.
   */
  readonly cert?: string;
  readonly key?: string;
  /**
   * The files that the PEM strings were read from. They are reloaded for each new connection.
   * @internal
   */
  readonly files?: TlsPaths;
}

/** The paths of the PEM files for `TlsOptions`. */
export interface TlsPaths {
  readonly ca: readonly string[];
  readonly cert?: string;
  readonly key?: string;
}
