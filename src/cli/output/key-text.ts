import type { Archive } from '../../archive/format/archive.ts';
import { holderOf } from '../../archive/format/holder.ts';
import { numberOf, textOf } from '../../archive/format/names.ts';
import { unlessInaccessible } from '../../archive/format/packing.ts';
import { keysOf, type TimelineKey } from '../../archive/format/timeline-keys.ts';
import { encryptionText, noKey, unknownKey } from '../../protocol/backup.ts';

/** The timelines of one cluster's archive, with their keys. */
export interface ArchiveKeys {
  readonly archive: Archive;
  readonly timelines: readonly TimelineKey[];
}

/** Says how the newest timeline is encrypted. Returns undefined if the archive is empty. */
export async function newestKeyText(archive: Archive): Promise<string | undefined> {
  const [newest] = await keysOf(archive, [await archive.newestTimeline()]);
  return newest && keyText(archive, newest);
}

/** Says how a timeline is encrypted, and whether the keys at hand open it. */
export function keyText({ keyring }: Archive, { isLocked, key }: TimelineKey): string {
  if (!isLocked) return encryptionText(key);
  const lack = keyring.first ? 'the key file lacks that key' : 'no --backup-key-file was given';
  return `${encryptionText(key)}, and ${lack}`;
}

/** Says how an archive is encrypted, and until when each of its earlier keys is needed. */
export async function keyRemarks({ archive, timelines }: ArchiveKeys): Promise<string[]> {
  const newest = timelines.at(-1);
  if (newest === undefined) return [];
  const remarks = [`the archive of cluster ${archive.cluster} is ${keyText(archive, newest)}`];
  for (const one of timelines) {
    const isLastUse = one === timelines.findLast(({ key }) => key === one.key);
    if (one === newest || !isLastUse) continue;
    const until = `until timeline ${one.timeline} expires${await expiryText(archive, one)}`;
    const key = one.key === unknownKey ? 'an unknown key' : `key ${one.key}`;
    const lack = one.isLocked ? ', but is not in the key file' : '';
    remarks.push(
      one.key === noKey ? `plaintext remains ${until}` : `${key} is needed ${until}${lack}`,
    );
  }
  return remarks;
}

async function expiryText(archive: Archive, { timeline }: TimelineKey): Promise<string> {
  const next = (await archive.timelines()).find(({ name }) => numberOf(name) > timeline);
  const beganMs = (await next?.start().catch(unlessInaccessible))?.beganMs;
  const keepMs = (await holderOf(archive))?.health?.keepMs;
  return beganMs && keepMs ? ` after ${textOf(beganMs + keepMs)}` : '';
}

/** Names the keys of the key file that none of these archives uses. */
export function unusedKeyRemarks(archives: readonly ArchiveKeys[]): string[] {
  const used = archives.flatMap(({ timelines }) => timelines.map(({ key }) => key));
  const clusters = archives.map(({ archive }) => `cluster ${archive.cluster}`).join(' or ');
  return (archives[0]?.archive.keyring.fingerprints ?? []).flatMap((key, at) => {
    if (used.includes(key)) return [];
    return at === 0
      ? `key ${key}, the first in the key file, is not in use yet`
      : `key ${key} is no longer needed for ${clusters}`;
  });
}
