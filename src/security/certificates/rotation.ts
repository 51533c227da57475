import { existsSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createAuthority } from './authority.ts';
import { splitCertificates } from './description.ts';
import { fileNames, replaceFile, writeKey } from './files.ts';
import { AUTHORITY_KEY, directoriesOf, readAuthority } from './folder.ts';
import { renew } from './renew.ts';

/** How far the change to another CA is after a call of `rotateAuthority`. */
export type RotationStep = 'introduced' | 'in use' | 'alone';

/** The key of the new CA, until it signs. */
const NEXT_KEY = 'next-ca.key';

/**
 * Changes a CA for a new one, in three steps, each of which makes all certificates new. After each step the operator brings
 * them to all servers and clients. So at any time everybody trusts whatever the others have:
 *
 * 1. `introduced`: everybody learns to trust the new CA. The old one still signs.
 * 2. `in use`: the new CA signs. Both are trusted.
 * 3. `alone`: nobody trusts the old CA any more.
 */
export async function rotateAuthority(folder: string): Promise<RotationStep> {
  const [signer = '', other] = splitCertificates((await readAuthority(folder)).certificate);
  const trusted = join(folder, fileNames.authority);
  const nextKey = join(folder, NEXT_KEY);
  let step: RotationStep;
  if (other === undefined) {
    const next = await createAuthority();
    // An attempt that has failed may have left a key without a certificate.
    await rm(nextKey, { force: true });
    await writeKey(nextKey, next.key);
    await replaceFile(trusted, signer + next.certificate);
    step = 'introduced';
  } else if (existsSync(nextKey)) {
    await rename(nextKey, join(folder, AUTHORITY_KEY));
    step = 'in use';
  } else {
    await replaceFile(trusted, signer);
    step = 'alone';
  }
  const authority = await readAuthority(folder);
  for (const directory of await directoriesOf(folder)) await renew(authority, directory);
  return step;
}
