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

/** The private key of the CA. It never leaves the folder in which `dqlited cert init` has made it. */
export const AUTHORITY_KEY = 'ca.key';

/** Makes a folder with a new CA in it. @throws UsageError when the folder has a CA already */
export async function createFolder(folder: string): Promise<Credentials> {
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const authority = await createAuthority();
  // The key comes first: it is never overwritten, and a folder without it has no CA.
  if (!(await writeKey(join(folder, AUTHORITY_KEY), authority.key))) {
    const next = 'dqlited cert issue --server HOST';
    throw new UsageError(
      `${folder} has a CA already: add a server with \`${next}\`, or choose another --dir`,
    );
  }
  await writeFile(join(folder, fileNames.authority), authority.certificate);
  return authority;
}

/**
 * Reads the CA of a folder. The certificate that belongs to the key comes first. While the CA is changed for another, that one
 * is behind it.
 * @throws UsageError when there is no CA
 */
export async function readAuthority(folder: string): Promise<Credentials> {
  try {
    const key = await readFile(join(folder, AUTHORITY_KEY), 'utf8');
    const known = splitCertificates(await readFile(join(folder, fileNames.authority), 'utf8'));
    const signs = (certificate: string): boolean => publicKeyOf(certificate) === publicKeyOf(key);
    const ordered = [...known.filter(signs), ...known.filter((one) => !signs(one))];
    return { certificate: ordered.join(''), key };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    throw new UsageError(
      `${folder} holds no CA: name the folder that \`dqlited cert init\` has made with --dir`,
    );
  }
}

/**
 * Makes a key and a certificate in a directory of their own, together with the certificate of the CA.
 * @returns the path of the directory, which has the name of the holder, or of its first host
 * @throws UsageError when the directory exists already
 */
export async function issue(
  folder: string,
  authority: Credentials,
  holder: Holder,
): Promise<string> {
  const directory = join(folder, directoryNameOf(holder));
  await mkdir(directory, { mode: 0o700 }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw error;
    throw new UsageError(
      `${directory} exists already: \`dqlited cert renew\` makes its certificate valid for longer`,
    );
  });
  const key = createKey();
  await writeKey(join(directory, fileNames.key), key);
  await writeFile(join(directory, fileNames.authority), authority.certificate);
  const certificate = await signCertificate(authority, holder, publicKeyOf(key));
  await writeFile(join(directory, fileNames.certificate), certificate);
  return directory;
}

/** The directories in a folder that have certificates of servers and clients. */
export async function directoriesOf(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { withFileTypes: true });
  const directories = entries.filter((entry) => entry.isDirectory()).map(({ name }) => name);
  const held = await Promise.all(
    directories.map(async (name) =>
      (await readdir(join(folder, name))).includes(fileNames.certificate),
    ),
  );
  return directories
    .filter((_, i) => held[i])
    .sort()
    .map((name) => join(folder, name));
}

/** Describes all certificates of a PEM file. @throws UsageError when there is no such file, or no certificate in it */
export async function readCertificates(path: string): Promise<CertificateDescription[]> {
  const text = await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
    throw new UsageError(`there is no file ${path}`);
  });
  const certificates = describeCertificates(text);
  if (certificates.length === 0) throw new UsageError(`${path} holds no certificate in PEM form`);
  return certificates;
}

/** Colons are replaced, because `scp` takes the text before a colon for a machine. */
function directoryNameOf({ name, hosts }: Holder): string {
  return (hosts[0] ?? name).replaceAll(':', '-');
}
