import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { acceptInvitation } from './accept-invitation.ts';
import { createKey, publicKeyOf } from './authority.ts';
import { fileNames, replaceFile, writeKey } from './files.ts';
import type { JoinToken } from './token.ts';

/**
 * Redeems a token for a certificate, and writes it to `directory` along with the CA certificate. An
 * existing key is reused, so the call can be retried after a lost response, and can also renew a
 * certificate.
 * @throws Failure if the token is rejected or the server is unreachable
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
