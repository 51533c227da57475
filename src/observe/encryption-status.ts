import { encryptionText, noKey } from '../protocol/backup.ts';
import type { ArchiveEncryption } from './status.ts';

/** Describes the encryption of the archive, for `dqlited status` and the console. */
export function encryptionStatusText({
  key,
  missingKeys,
  obstacle,
  ownKeys,
}: ArchiveEncryption): string {
  const [first = noKey] = ownKeys;
  if (key === undefined) return `not known yet, a new archive is ${encryptionText(first)}`;
  const current = `the archive is ${encryptionText(key)}`;
  if (missingKeys.includes(key)) return `KEY MISSING: ${current}, which is not in the key file`;
  if (first === key || first === noKey) return current;
  return `${current}; the change to key ${first} is pending${obstacle ? `, because ${obstacle}` : ''}`;
}
