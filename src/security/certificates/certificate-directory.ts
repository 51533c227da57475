import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import {
  type Credentials,
  createAuthority,
  createKey,
  publicKeyOf,
  signCertificate,
} from './authority.ts';
import {
  type CertificateDescription,
  describeCertificates,
  splitCertificates,
} from './description.ts';
import { fileNames, writeKey } from './files.ts';
import type { Holder } from './holder.ts';

/**
 * The file name of the CA's private key. The file never leaves the directory in which `dqlited cert
 * init` created it.
 */
export const authorityKey = 'ca.key';

/**
 * Creates a directory with a new CA.
 * @throws UsageError if the directory already has a CA
 */
export async function createDirectory(directory: string): Promise<Credentials> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const authority = await createAuthority();
  // Write the key first. It is never overwritten, and its presence marks the directory as having a
  // CA.
  if (!(await writeKey(join(directory, authorityKey), authority.key))) {
    const next = 'dqlited cert issue --server HOST';
    throw new UsageError(
      `${directory} already has a CA: add a server with \`${next}\`, or choose another --dir`,
    );
  }
  await writeFile(join(directory, fileNames.authority), authority.certificate);
  return authority;
}

/**
 * Reads the CA's key and certificate from a directory. During a CA rotation, the directory has the
 * certificates of both the old and the new CA. The result then contains both, starting with the one
 * that matches the key.
 * @throws UsageError if the directory has no CA
 */
export async function readAuthority(directory: string): Promise<Credentials> {
  try {
    const key = await readFile(join(directory, authorityKey), 'utf8');
    const known = splitCertificates(await readFile(join(directory, fileNames.authority), 'utf8'));
    const signs = (certificate: string): boolean => publicKeyOf(certificate) === publicKeyOf(key);
    const ordered = [...known.filter(signs), ...known.filter((one) => !signs(one))];
    return { certificate: ordered.join(''), key };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    throw new UsageError(
      `${directory} holds no CA: name the directory that \`dqlited cert init\` created, using --dir`,
    );
  }
}

/**
 * Returns the date on which the signing CA (the first certificate) expired, or undefined if it is
 * still valid.
 */
export function expiredSince({ certificate }: Credentials): Date | undefined {
  const [signer] = describeCertificates(certificate);
  return signer && signer.validUntil.getTime() < Date.now() ? signer.validUntil : undefined;
}

/**
 * Reads the CA from a directory in order to issue certificates.
 * @throws UsageError if the directory has no CA, or if its CA has expired
 */
export async function readValidAuthority(directory: string): Promise<Credentials> {
  const authority = await readAuthority(directory);
  const date = expiredSince(authority)?.toISOString().slice(0, 10);
  if (date === undefined) return authority;
  throw new UsageError(
    `the CA in ${directory} expired on ${date}, so its certificates would be rejected: replace it with \`dqlited cert rotate\``,
  );
}

/**
 * Creates a subdirectory with a new key, its certificate and a copy of the CA certificate.
 * @returns the path of the directory, which is named after the holder or its first host
 * @throws UsageError if the directory already exists
 */
export async function issue(dir: string, authority: Credentials, holder: Holder): Promise<string> {
  const directory = join(dir, directoryNameOf(holder));
  await mkdir(directory, { mode: 0o700 }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw error;
    throw new UsageError(
      `${directory} already exists: \`dqlited cert renew\` extends its certificate`,
    );
  });
  const key = createKey();
  await writeKey(join(directory, fileNames.key), key);
  await writeFile(join(directory, fileNames.authority), authority.certificate);
  const certificate = await signCertificate(authority, holder, publicKeyOf(key));
  await writeFile(join(directory, fileNames.certificate), certificate);
  return directory;
}

/** Lists the subdirectories that hold a server or client certificate. */
export async function directoriesOf(directory: string): Promise<string[]> {
  const entries = await readdir(directory, { withFileTypes: true });
  const directories = entries.filter((entry) => entry.isDirectory()).map(({ name }) => name);
  const held = await Promise.all(
    directories.map(async (name) =>
      (await readdir(join(directory, name))).includes(fileNames.certificate),
    ),
  );
  return directories
    .filter((_, i) => held[i])
    .sort()
    .map((name) => join(directory, name));
}

/**
 * Parses all certificates in a PEM file.
 * @throws UsageError if the file is missing or contains no certificate
 */
export async function readCertificates(path: string): Promise<CertificateDescription[]> {
  const text = await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
    throw new UsageError(`there is no file ${path}`);
  });
  const certificates = describeCertificates(text);
  if (certificates.length === 0) throw new UsageError(`${path} holds no certificate in PEM form`);
  return certificates;
}

/**
 * Returns the name of a holder's directory. Colons are replaced, because `scp` treats whatever
 * precedes a colon as a host name, and so is the asterisk, which a shell would expand.
 */
function directoryNameOf({ name, hosts }: Holder): string {
  return (hosts[0] ?? name).replaceAll(':', '-').replace('*', '_');
}
