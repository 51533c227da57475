import { existsSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createAuthority } from './authority.ts';
import {
  authorityKey,
  directoriesOf,
  expiredSince,
  readAuthority,
} from './certificate-directory.ts';
import { splitCertificates } from './description.ts';
import { fileNames, replaceFile, writeKey } from './files.ts';
import { renew } from './renew.ts';

/** The stage that a CA rotation has reached after a call to `rotateAuthority`. */
export type RotationStep = 'introduced' | 'in use' | 'alone' | 'replaced';

/** The file that holds the new CA's private key during a rotation, until that CA starts signing. */
const nextKeyName = 'next-ca.key';

/**
 * Performs the next of the three steps that replace a CA. Each step reissues all certificates,
 * which the operator then distributes to every server and client. At every stage, each party trusts
 * the certificates that the others present:
 *
 * 1. `introduced`: the new CA becomes trusted, but the old one still signs.
 * 2. `in use`: the new CA signs, and both are trusted.
 * 3. `alone`: the old CA is no longer trusted.
 *
 * An expired CA is `replaced` in a single step. Nobody accepts its certificates any more, so there
 * is no trust to preserve, and a server with such a certificate could not even distribute the new
 * CA.
 */
export async function rotateAuthority(dir: string): Promise<RotationStep> {
  const hasExpired = async () => expiredSince(await readAuthority(dir)) !== undefined;
  const isReplacement = await hasExpired();
  let step = await advance(dir);
  while (isReplacement && (step !== 'alone' || (await hasExpired()))) step = await advance(dir);
  const authority = await readAuthority(dir);
  for (const directory of await directoriesOf(dir)) await renew(authority, directory);
  return isReplacement ? 'replaced' : step;
}

/** Updates the CA's own key and certificate files for the next stage of the rotation. */
async function advance(directory: string): Promise<RotationStep> {
  const [signer = '', other] = splitCertificates((await readAuthority(directory)).certificate);
  const trusted = join(directory, fileNames.authority);
  const nextKey = join(directory, nextKeyName);
  if (other === undefined) {
    const next = await createAuthority();
    // A failed attempt may have left behind a key without a certificate.
    await rm(nextKey, { force: true });
    await writeKey(nextKey, next.key);
    await replaceFile(trusted, signer + next.certificate);
    return 'introduced';
  }
  if (existsSync(nextKey)) {
    await rename(nextKey, join(directory, authorityKey));
    return 'in use';
  }
  await replaceFile(trusted, signer);
  return 'alone';
}
