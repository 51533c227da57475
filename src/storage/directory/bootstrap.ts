import { createHash, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import type { Index, ServerId, Term } from '../../base/ids.ts';
import { originalName } from '../../protocol/cluster-lineage.ts';
import { encodeConfiguration } from '../../protocol/configuration.ts';
import type { Configuration } from '../../protocol/log.ts';
import { type Disk, writeWhole } from '../disk/disk.ts';
import { encodeSegment } from '../log/segment.ts';
import { closedSegmentName, parseFileName } from './file-names.ts';
import { loadMetadata, storeMetadata } from './metadata.ts';

/** Returns whether a directory has no log, snapshot or vote. */
export async function isFresh(disk: Disk, directory: string): Promise<boolean> {
  const names = await disk.list(directory);
  if (hasLog(names)) return false;
  const { vote } = await loadMetadata(disk, directory, names);
  // A directory with term 1 but no log still counts as fresh. It means that `bootstrap` was
  // interrupted after it stored the term.
  return vote.term <= 1 && vote.votedFor === undefined;
}

/**
 * Initializes a fresh directory for the first server of a new cluster, with term 1 and a single log
 * entry that lists the members. The other servers start with empty directories and are added by the
 * first one.
 *
 * @throws UsageError if the directory is not fresh
 */
export async function bootstrap(
  disk: Disk,
  directory: string,
  configuration: Configuration,
): Promise<void> {
  if (!(await isFresh(disk, directory))) {
    throw new UsageError(`${directory} holds the data of a server: choose an empty directory`);
  }
  const names = await disk.list(directory);
  await removeUnfinished(disk, directory, names);
  const metadata = await loadMetadata(disk, directory, names);
  const vote = { term: 1 as Term, votedFor: undefined };
  if (metadata.vote.term < 1) await storeMetadata(disk, directory, metadata, vote);
  const first = 1 as Index;
  const data = encodeConfiguration(configuration);
  const segment = encodeSegment([{ index: first, term: 1 as Term, type: 'change', data }]);
  const temporary = join(directory, 'tmp-bootstrap');
  await writeWhole(disk, temporary, segment);
  await disk.rename(temporary, join(directory, closedSegmentName(first, first)));
  await disk.syncDirectory(directory);
}

/** Removes the temporary files of an interrupted bootstrap. */
async function removeUnfinished(
  disk: Disk,
  directory: string,
  names: readonly string[],
): Promise<void> {
  for (const name of names) {
    if (parseFileName(name).kind === 'temporary') await disk.remove(join(directory, name));
  }
}

/**
 * Generates an id for a new server the way go-dqlite does: it is the last 8 bytes (little-endian)
 * of the SHA-1 of the address and the Unix time in nanoseconds (u64).
 */
export function generatedServerId(address: string, nanoseconds: bigint): ServerId {
  const time = Buffer.alloc(8);
  time.writeBigUInt64LE(nanoseconds);
  const digest = createHash('sha1').update(address).update(time).digest();
  return digest.readBigUInt64LE(digest.length - 8) as ServerId;
}

/** Generates a unique name for a new cluster. */
export function newClusterName(): string {
  return originalName(randomBytes(8).toString('hex'));
}

/** Returns whether these file names include a log segment or a snapshot. */
export function hasLog(names: readonly string[]): boolean {
  return names.some(holdsLog);
}

function holdsLog(name: string): boolean {
  const { kind } = parseFileName(name);
  return kind === 'closed' || kind === 'open' || kind === 'snapshot';
}
