import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { readOptional, replace } from '../storage/directory/app-files.ts';
import { NodeDisk } from '../storage/disk/node-disk.ts';
import { DamagedFeedError, type StoredFormat } from './record.ts';
import type { SegmentState } from './segment.ts';

/*
 * The folder `changes` of a data directory has the feeds of all databases:
 *
 *   1, 2, ...     the files of segments: see record.ts
 *   index.json    { "format": 1 or 2, "checksum": CRC-32 of the JSON text of `feeds`, "feeds": [StoredFeed, ...] }
 *
 * Format 2 says that records may have format 2, and that all new ones will.
 *
 * The index is replaced before each snapshot and checkpoint, when all bytes that it names are durable. A start removes other files, and
 * finds the later commits again while it applies the log.
 */

export const indexName = 'index.json';

/** The feed of one database in the index. */
export interface StoredFeed {
  /** One character for each byte. */
  readonly database: string;
  /** The lowest index that a cursor may have. */
  readonly floor: number;
  /** The feed ends with the drop of its database. */
  readonly wasDropped: boolean;
  /** The oldest first. */
  readonly segments: readonly SegmentState[];
}

/** The content of the index. */
export interface FolderIndex {
  readonly format: StoredFormat;
  readonly feeds: readonly StoredFeed[];
}

/** Undefined: the folder has no index. @throws DamagedFeedError */
export async function readIndex(folder: string): Promise<FolderIndex | undefined> {
  const text = await readOptional(join(folder, indexName));
  if (text === undefined) return undefined;
  let index: { format?: unknown; checksum?: unknown; feeds?: StoredFeed[] } | null;
  try {
    index = JSON.parse(text);
  } catch {
    throw new DamagedFeedError('the index is no JSON');
  }
  if (index?.format !== 1 && index?.format !== 2)
    throw new DamagedFeedError('the index has an unknown format');
  if (index.feeds === undefined || index.checksum !== crc32(JSON.stringify(index.feeds))) {
    throw new DamagedFeedError('the index has a wrong checksum');
  }
  return { format: index.format, feeds: index.feeds };
}

/** Resolves when the index is durable. */
export async function writeIndex(folder: string, { feeds, format }: FolderIndex): Promise<void> {
  const checksum = crc32(JSON.stringify(feeds));
  await replace(join(folder, indexName), `${JSON.stringify({ format, checksum, feeds })}\n`);
  await new NodeDisk().syncDirectory(folder);
}
