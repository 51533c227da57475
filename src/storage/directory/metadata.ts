import { join } from 'node:path';
import type { ServerId, Term } from '../../base/ids.ts';
import { maxTermRise } from '../../raft/terms.ts';
import type { Vote } from '../../raft/types.ts';
import { type Disk, readWhole, renameOrRemove, writeWhole } from '../disk/disk.ts';
import { StorageError } from '../errors.ts';
import { keepFiles } from '../recovery/findings.ts';

/**
 * The files metadata1 and metadata2 hold the term and the vote. They are written alternately, so
 * that one of them is always intact. Each is 32 bytes long:
 *
 *   u64 format    1
 *   u64 version   counts the writes from 1; odd versions go to metadata1, even ones to metadata2
 *   u64 term
 *   u64 vote      the id of the server that this one voted for in this term, or 0
 *
 * The format, which is C dqlite's, has no checksum. A write cannot be torn, because 32 bytes always
 * fall within one disk sector, but later damage shows only if the values are implausible. Each file
 * is created under a temporary name, so after a crash it is either complete or absent.
 */
const metadataBytes = 32;

/**
 * The term and vote, with a version number that counts how often they have been stored. The version
 * is 0 if they never have.
 */
export interface Metadata {
  readonly version: number;
  readonly vote: Vote;
}

/** The metadata of a new directory. */
export const noMetadata: Metadata = {
  version: 0,
  vote: { term: 0 as Term, votedFor: undefined },
};

/** Returns the name of the file that holds this version. */
export function metadataName(version: number): string {
  return version % 2 === 1 ? 'metadata1' : 'metadata2';
}

/** Durably stores `vote` as the version after `previous`. May be retried after a DiskFullError. */
export async function storeMetadata(
  disk: Disk,
  directory: string,
  previous: Metadata,
  vote: Vote,
): Promise<Metadata> {
  const next = { version: previous.version + 1, vote };
  const path = join(directory, metadataName(next.version));
  if (next.version <= 2) await createFile(disk, directory, path, encodeMetadata(next));
  else await overwrite(disk, path, encodeMetadata(next));
  return isLeap(previous.vote, vote) ? storeMetadata(disk, directory, next, vote) : next;
}

/**
 * A leap between the two files counts as damage, so a genuine one is written to both. After a crash
 * in between, the server awaits admission, which is always safe.
 */
function isLeap(older: Vote, newer: Vote): boolean {
  return older.term > 0 && newer.term > older.term + maxTermRise;
}

/**
 * Syncs the existing metadata files, because an interrupted `storeMetadata` may have left a version
 * that is not durable yet.
 */
export async function syncMetadata(
  disk: Disk,
  directory: string,
  names: readonly string[],
): Promise<void> {
  for (const name of names) {
    if (name !== 'metadata1' && name !== 'metadata2') continue;
    const file = await disk.openForWriting(join(directory, name));
    try {
      await file.sync();
    } finally {
      await file.close();
    }
  }
}

/** Encodes the contents of a metadata file. */
export function encodeMetadata({ version, vote }: Metadata): Buffer {
  const bytes = Buffer.alloc(metadataBytes);
  bytes.writeBigUInt64LE(1n, 0);
  bytes.writeBigUInt64LE(BigInt(version), 8);
  bytes.writeBigUInt64LE(BigInt(vote.term), 16);
  bytes.writeBigUInt64LE(vote.votedFor ?? 0n, 24);
  return bytes;
}

/**
 * Reads the files metadata1 and metadata2, which are written alternately, and returns the newer
 * term and vote.
 *
 * A server that forgets its vote can vote twice in one term, allowing two leaders to be elected. A
 * missing or truncated file is therefore only accepted if a crash explains it:
 * - metadata1 may be missing if metadata2 is too (a crash during the first write).
 * - metadata2 may be missing if metadata1 holds version 1 (a crash during the second write).
 *
 * @throws StorageError if the latest version may have been lost
 */
export async function loadMetadata(
  disk: Disk,
  directory: string,
  names: readonly string[],
): Promise<Metadata> {
  const one = await readVersion(disk, directory, names, 'metadata1');
  const two = await readVersion(disk, directory, names, 'metadata2');
  if (one && two) {
    if (Math.abs(one.version - two.version) !== 1) {
      const what = `versions ${one.version} and ${two.version} are not consecutive`;
      throw lost(join(directory, 'metadata2'), what);
    }
    const [older, newer] = one.version < two.version ? [one, two] : [two, one];
    if (isLeap(older.vote, newer.vote)) {
      const what = `term ${newer.vote.term} cannot follow term ${older.vote.term}`;
      throw lost(join(directory, metadataName(newer.version)), what);
    }
    return newer;
  }
  if (one && one.version > 1) {
    throw lost(
      join(directory, 'metadata2'),
      `missing or truncated, next to version ${one.version}`,
    );
  }
  if (two)
    throw lost(
      join(directory, 'metadata1'),
      `missing or truncated, next to version ${two.version}`,
    );
  return one ?? noMetadata;
}

function lost(path: string, what: string): StorageError {
  return new StorageError(
    path,
    undefined,
    `the term and vote cannot be determined: ${what}`,
    keepFiles,
  );
}

async function readVersion(
  disk: Disk,
  directory: string,
  names: readonly string[],
  name: string,
): Promise<Metadata | undefined> {
  if (!names.includes(name)) return undefined;
  const path = join(directory, name);
  const bytes = await readWhole(disk, path);
  if (bytes.length < metadataBytes || bytes.every((byte) => byte === 0)) return undefined;
  if (bytes.length > metadataBytes) {
    throw new StorageError(path, metadataBytes, `${bytes.length} bytes instead of 32`, keepFiles);
  }
  const [format, version, term, votedFor] = [0, 8, 16, 24].map((at) => bytes.readBigUInt64LE(at));
  if (format !== 1n) throw new StorageError(path, 0, `unknown format ${format}`, keepFiles);
  const metadata = {
    version: Number(version),
    vote: {
      term: Number(term) as Term,
      votedFor: votedFor === 0n ? undefined : (votedFor as ServerId),
    },
  };
  const inPlace = metadata.version >= 1 && metadataName(metadata.version) === name;
  if (!inPlace || !Number.isSafeInteger(metadata.version)) {
    throw new StorageError(path, 8, `version ${version} does not belong here`, keepFiles);
  }
  if (!Number.isSafeInteger(metadata.vote.term)) {
    throw new StorageError(path, 16, `term ${term} is not possible`, keepFiles);
  }
  return metadata;
}

async function createFile(
  disk: Disk,
  directory: string,
  path: string,
  bytes: Buffer,
): Promise<void> {
  const temporary = join(directory, 'tmp-metadata');
  await writeWhole(disk, temporary, bytes);
  await renameOrRemove(disk, temporary, path);
  await disk.syncDirectory(directory);
}

async function overwrite(disk: Disk, path: string, bytes: Buffer): Promise<void> {
  const file = await disk.openForWriting(path);
  try {
    await file.write(bytes, 0);
    await file.sync();
  } finally {
    await file.close();
  }
}
