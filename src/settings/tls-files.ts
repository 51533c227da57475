import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileNames } from '../security/certificates/files.ts';

/** The PEM files with which a program authenticates itself and verifies its peers. */
export type TlsFiles = {
  /** The certificate, followed by the rest of its chain. */
  readonly cert: string;
  readonly key: string;
  /** The trusted CA certificates. Each file may contain several. */
  readonly ca: readonly string[];
};

/** The TLS settings shared by the server and the client commands. */
export interface TlsSettings {
  readonly tlsDir?: string | undefined;
  readonly tlsCert?: string | undefined;
  readonly tlsKey?: string | undefined;
  readonly tlsCa?: readonly string[] | undefined;
  readonly tls?: 'required' | 'optional' | undefined;
}

/** Resolves the settings to file paths. Returns undefined if TLS is not configured. */
export function tlsFilesOf({ tlsCa, tlsCert, tlsDir, tlsKey }: TlsSettings): TlsFiles | undefined {
  if (tlsDir !== undefined) {
    const [cert, key, ca] = [fileNames.certificate, fileNames.key, fileNames.authority].map(
      (name) => join(tlsDir, name),
    ) as [string, string, string];
    return { cert, key, ca: [ca] };
  }
  if (tlsCert === undefined || tlsKey === undefined || tlsCa === undefined) return undefined;
  return { cert: tlsCert, key: tlsKey, ca: tlsCa };
}

/** Returns an error message if the TLS settings are inconsistent, and undefined otherwise. */
export function problemOfTls(settings: TlsSettings): string | undefined {
  const { tls, tlsCa, tlsCert, tlsDir, tlsKey } = settings;
  const given = [tlsCert, tlsKey, tlsCa].filter((value) => value !== undefined);
  if (tlsDir !== undefined) {
    return given.length > 0
      ? 'pass either --tls-dir or the individual TLS files, not both'
      : undefined;
  }
  if (given.length === 3) return undefined;
  if (given.length > 0) return 'TLS needs --tls-cert, --tls-key and --tls-ca together';
  return tls === 'optional' ? '--tls optional needs certificates: see --tls-dir' : undefined;
}

/**
 * Returns the default certificate directory. It is a sibling of the data directory, so that wiping
 * the data does not delete the certificates.
 */
export function defaultTlsDir(dataDir: string): string {
  return `${resolve(dataDir)}-tls`;
}

export function hasCertificate(directory: string): boolean {
  return existsSync(join(directory, fileNames.certificate));
}
