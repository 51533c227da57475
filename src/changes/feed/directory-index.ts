import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { readOptional, replace } from '../../storage/directory/app-files.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';
import { DamagedFeedError, type StoredFormat } from './record.ts';
import type { SegmentState } from './segment.ts';

/*
 * The `changes` subdirectory of a data directory holds the feeds of all databases:
 *
 *   1, 2, ...     the segment files (see record.ts)
 *   index.json    { "format": 1 or 2, "checksum": CRC-32 of the JSON text of `feeds`, "feeds": [StoredFeed, ...] }
 *
 * Format 2 means that existing records may be in format 2, and that all new ones will be.
 *
 * The index is replaced before each snapshot and checkpoint, once all data that it references is
 * durable. On startup, unreferenced files are deleted, and later commits are recorded again as the
 * Raft log is replayed.
 */

export const indexName = 'index.json';

/** One database's feed, as listed in index.json. */
export interface StoredFeed {
  /** The database name, decoded as Latin-1. */
  readonly database: string;
  /** The lowest log index from which a reader can resume. */
  readonly floor: number;
  /** Whether the feed ended because its database was dropped. */
  readonly wasDropped: boolean;
  /** The segments, oldest first. */
  readonly segments: readonly SegmentState[];
}

/** The contents of index.json. */
export interface DirectoryIndex {
  readonly format: StoredFormat;
  readonly feeds: readonly StoredFeed[];
}

/**
 * Reads the index.json of the feed directory. Returns undefined if there is none.
 * @throws DamagedFeedError
 */
export async function readIndex(directory: string): Promise<DirectoryIndex | undefined> {
  const text = await readOptional(join(directory, indexName));
  if (text === undefined) return undefined;
  let index: { format?: unknown; checksum?: unknown; feeds?: StoredFeed[] } | null;
  try {
    index = JSON.parse(text);
  } catch {
    throw new DamagedFeedError('the index is not valid JSON');
  }
  if (index?.format !== 1 && index?.format !== 2)
    throw new DamagedFeedError('the index has an unknown format');
  if (index.feeds === undefined || index.checksum !== crc32(JSON.stringify(index.feeds))) {
    throw new DamagedFeedError('the index has a wrong checksum');
  }
  return { format: index.format, feeds: index.feeds };
}

/** Replaces the index, and resolves once it is durable. */
export async function writeIndex(
  directory: string,
  { feeds, format }: DirectoryIndex,
): Promise<void> {
  const checksum = crc32(JSON.stringify(feeds));
  await replace(join(directory, indexName), `${JSON.stringify({ format, checksum, feeds })}\n`);
  await new NodeDisk().syncDirectory(directory);
}
