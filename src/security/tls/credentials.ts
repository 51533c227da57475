import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { UsageError } from '../../base/errors.ts';
import { textOfFile } from '../../base/text-file.ts';
import type { TlsFiles } from '../../settings/tls-files.ts';
import { reachesAuthority } from './trust-path.ts';

/** The contents of `TlsFiles`, as plain data that can be sent to another thread. */
export interface TlsCredentials {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

/**
 * Reads the certificate, key and CA files, and checks that they match.
 * @throws UsageError that names the file and the problem
 */
export async function readCredentials(files: TlsFiles): Promise<TlsCredentials> {
  const { cert, key } = await readKeyPair(
    files,
    'make a new one, for example with `dqlited cert renew`',
  );
  const ca = (await Promise.all(files.ca.map(textOf))).join('\n');
  const authorities = certificatesIn(ca, files.ca.join(', '));
  if (!reachesAuthority(certificatesIn(cert, files.cert), authorities)) {
    throw new UsageError(
      `the certificate in ${files.cert} is not signed by any CA in ${files.ca.join(', ')}: the other servers would refuse it`,
    );
  }
  return { cert, key, ca };
}

/** A certificate chain and its private key, given either as file paths or as contents. */
export type KeyPair = Pick<TlsCredentials, 'cert' | 'key'>;

/**
 * Reads a certificate and its key, and checks that they match.
 * @param whenExpired the advice to include in the error if the certificate has expired
 * @throws UsageError that names the file and the problem
 */
export async function readKeyPair(files: KeyPair, whenExpired: string): Promise<KeyPair> {
  const [cert, key] = await Promise.all([textOf(files.cert), textOf(files.key)]);
  const [own] = certificatesIn(cert, files.cert);
  if (own?.checkPrivateKey(parsedKey(key, files.key)) !== true) {
    throw new UsageError(`${files.key} is not the key of the certificate in ${files.cert}`);
  }
  if (Date.parse(own.validTo) < Date.now()) {
    throw new UsageError(
      `the certificate in ${files.cert} expired on ${own.validTo}: ${whenExpired}`,
    );
  }
  return { cert, key };
}

/** Returns the leaf certificate, which is the first one in its file. */
export function ownCertificate({ cert }: KeyPair): X509Certificate {
  return new X509Certificate(cert);
}

/** Returns the certificates of the trusted CAs. */
export function authoritiesOf({ ca }: TlsCredentials): X509Certificate[] {
  return certificatesIn(ca, 'the CAs');
}

function certificatesIn(text: string, source: string): X509Certificate[] {
  const parts = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  if (parts.length === 0) throw new UsageError(`${source} holds no certificate in PEM form`);
  try {
    return parts.map((part) => new X509Certificate(part));
  } catch (error) {
    const reason = (error as Error).message;
    throw new UsageError(`${source} holds a damaged certificate: ${reason}`, { cause: error });
  }
}

function parsedKey(text: string, source: string): ReturnType<typeof createPrivateKey> {
  try {
    return createPrivateKey(text);
  } catch (error) {
    const problem = /ENCRYPTED/.test(text) ? 'a key with a password' : 'no private key in PEM form';
    throw new UsageError(`${source} holds ${problem}: TLS needs a key without one`, {
      cause: error,
    });
  }
}

async function textOf(path: string): Promise<string> {
  return readFile(path)
    .then(textOfFile)
    .catch((error: Error) => {
      throw new UsageError(`TLS cannot use ${path}: ${error.message}`, { cause: error });
    });
}
