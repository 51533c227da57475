import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { Work } from '../../runtime/slices/time-slice.ts';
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
 * In format 1, which is only read, all records are in format 1. In format 2, they may be in either.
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

/** The JSON text of a list of feeds, in pieces. */
export interface EncodedFeeds {
  readonly pieces: readonly Buffer[];
  readonly checksum: number;
}

/** Produces the same text as `JSON.stringify`, one feed at a time. It can be tens of megabytes. */
export function* encodeFeeds(feeds: Iterable<StoredFeed>): Work<EncodedFeeds> {
  const pieces: Buffer[] = [];
  let checksum = 0;
  const add = (text: string): number => {
    const piece = Buffer.from(text);
    pieces.push(piece);
    checksum = crc32(piece, checksum);
    return piece.length;
  };
  add('[');
  for (const feed of feeds) yield add(`${pieces.length > 1 ? ',' : ''}${JSON.stringify(feed)}`);
  add(']');
  return { pieces, checksum };
}

/** Replaces the index, and resolves once it is durable. */
export async function writeIndex(
  directory: string,
  { checksum, pieces }: EncodedFeeds,
): Promise<void> {
  const head = Buffer.from(`{"format":2,"checksum":${checksum},"feeds":`);
  await replace(join(directory, indexName), Buffer.concat([head, ...pieces, Buffer.from('}\n')]));
  await new NodeDisk().syncDirectory(directory);
}
