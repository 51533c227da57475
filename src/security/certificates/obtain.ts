import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { acceptInvitation } from './accept-invitation.ts';
import { createKey, publicKeyOf } from './authority.ts';
import { fileNames, replaceFile, writeKey } from './files.ts';
import type { JoinToken } from './token.ts';

/**
 * Gets a certificate for a token, and writes it into `directory` with the certificate of the CA. A key that is there is used
 * again, so this can be repeated when the answer was lost, and renews a certificate.
 * @throws Failure when the token is refused, or nobody answers
 */
export async function obtainCertificate(
  directory: string,
  token: JoinToken,
  hosts: readonly string[],
): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const keyFile = join(directory, fileNames.key);
  await writeKey(keyFile, createKey());
  const publicKey = publicKeyOf(await readFile(keyFile, 'utf8'));
  const { authority, certificate } = await acceptInvitation(token, publicKey, hosts);
  await replaceFile(join(directory, fileNames.authority), authority);
  await replaceFile(join(directory, fileNames.certificate), certificate);
}
