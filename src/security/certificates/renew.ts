import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { type Credentials, signCertificate } from './authority.ts';
import { readCertificates } from './certificate-directory.ts';
import type { CertificateDescription } from './description.ts';
import { fileNames, replaceFile } from './files.ts';
import { obtainCertificate } from './obtain.ts';
import { parseToken } from './token.ts';

/**
 * Reissues a certificate for the same holder and key, with a validity period that starts now. Each
 * file is replaced atomically, so a running server reads either the old or the new version.
 */
export async function renew(
  authority: Credentials,
  directory: string,
): Promise<CertificateDescription> {
  const old = await certificateIn(directory);
  const certificate = await signCertificate(authority, old, old.publicKey);
  // Write the CA first, because a server rejects a certificate from a CA that it doesn't know.
  await replaceFile(join(directory, fileNames.authority), authority.certificate);
  await replaceFile(join(directory, fileNames.certificate), certificate);
  return certificateIn(directory);
}

/**
 * Renews a certificate with a join token, for machines that don't have the CA.
 * @throws UsageError, or Failure if the token is rejected
 */
export async function renewByToken(
  token: string,
  directory: string,
): Promise<CertificateDescription> {
  const parsed = parseToken(token);
  if (parsed === undefined) throw new UsageError('the token in --join is malformed or incomplete');
  const { hosts } = await certificateIn(directory);
  const path = join(directory, fileNames.certificate);
  const before = await readFile(path, 'utf8');
  await obtainCertificate(directory, parsed, hosts);
  // If the certificate file is unchanged, the token had already been used. In that case the issuing
  // server sends the same certificate as the first time, because it assumes that its first response
  // was lost.
  if (before === (await readFile(path, 'utf8'))) {
    throw new UsageError(
      'the token has already been used, so nothing was renewed: make a new one with `dqlited cluster invite`',
    );
  }
  return certificateIn(directory);
}

async function certificateIn(directory: string): Promise<CertificateDescription> {
  const path = join(directory, fileNames.certificate);
  const [own] = await readCertificates(path);
  if (own === undefined) throw new UsageError(`${path} holds no certificate`);
  return own;
}
