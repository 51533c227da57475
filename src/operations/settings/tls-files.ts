import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileNames } from '../../security/certificates/files.ts';

/** The files with which a program proves who it is, and by which it knows others. All are in PEM form. */
export type TlsFiles = {
  /** The certificate, with the certificates behind it that lead to its CA. */
  readonly cert: string;
  readonly key: string;
  /** The certificates of the trusted CAs: several files, or several certificates in a file. */
  readonly ca: readonly string[];
};

/** The settings for TLS, as servers and commands have them. */
export interface TlsSettings {
  readonly tlsDir?: string | undefined;
  readonly tlsCert?: string | undefined;
  readonly tlsKey?: string | undefined;
  readonly tlsCa?: readonly string[] | undefined;
  readonly tls?: 'required' | 'optional' | undefined;
}

/** The files for TLS. Undefined: without TLS. */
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

/** Why the settings for TLS do not fit together. Undefined when they do. */
export function problemOfTls(settings: TlsSettings): string | undefined {
  const { tls, tlsCa, tlsCert, tlsDir, tlsKey } = settings;
  const given = [tlsCert, tlsKey, tlsCa].filter((value) => value !== undefined);
  if (tlsDir !== undefined) {
    return given.length > 0 ? 'give --tls-dir alone, or the files of TLS one by one' : undefined;
  }
  if (given.length === 3) return undefined;
  if (given.length > 0) return 'TLS needs --tls-cert, --tls-key and --tls-ca together';
  return tls === 'optional' ? '--tls optional needs certificates: see --tls-dir' : undefined;
}

/** Where a server has its certificates when the settings do not say it: beside the data directory, so that they outlive it. */
export function defaultTlsDir(dataDir: string): string {
  return `${resolve(dataDir)}-tls`;
}

/** Whether there is a certificate in a directory. */
export function hasCertificate(directory: string): boolean {
  return existsSync(join(directory, fileNames.certificate));
}
