import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { type Credentials, signCertificate } from './authority.ts';
import type { CertificateDescription } from './description.ts';
import { fileNames, replaceFile } from './files.ts';
import { readCertificates } from './folder.ts';
import { obtainCertificate } from './obtain.ts';
import { parseToken } from './token.ts';

/**
 * Makes a certificate that is valid from now, for the same holder and the same key. Each file is replaced at once, so a server
 * that reads it meanwhile finds the old or the new one.
 */
export async function renew(
  authority: Credentials,
  directory: string,
): Promise<CertificateDescription> {
  const old = await certificateIn(directory);
  const certificate = await signCertificate(authority, old, old.publicKey);
  // The CA comes first: a server refuses a certificate whose CA it does not know.
  await replaceFile(join(directory, fileNames.authority), authority.certificate);
  await replaceFile(join(directory, fileNames.certificate), certificate);
  return certificateIn(directory);
}

/** Does the same with a token, on a machine without the CA. @throws UsageError, Failure when the token is refused */
export async function renewByToken(
  token: string,
  directory: string,
): Promise<CertificateDescription> {
  const parsed = parseToken(token);
  if (parsed === undefined) throw new UsageError('a part of the token in --join is wrong');
  const { hosts } = await certificateIn(directory);
  const path = join(directory, fileNames.certificate);
  const before = await readFile(path, 'utf8');
  await obtainCertificate(directory, parsed, hosts);
  // A server repeats its first answer to a token, in case that answer was lost.
  if (before === (await readFile(path, 'utf8'))) {
    throw new UsageError(
      'the token was used already, so nothing was renewed: make a new one with `dqlited cluster invite`',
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
