import { WireError } from '../../base/errors.ts';
import { decodeConfiguration, encodeConfiguration } from '../../protocol/configuration.ts';
import type { Index, SnapshotMeta, Term } from '../../raft/types.ts';

/*
 * A checkpoint file consists of 4096-byte blocks. Successive checkpoints are written into the same
 * file, and are numbered. Each one is called a generation.
 *
 *   blocks 0 and 1   the root records of the even and odd generations, respectively
 *   other blocks     database pages, page tables, pieces of a directory, or free space
 *
 * A root record points to its generation's directory. The directory lists the databases and their
 * page tables, each of which locates 512 pages. Every reference to a block includes the block's
 * checksum, so lost and misdirected writes are detected just like corruption.
 *
 * A block that the last durable generation depends on is never overwritten.
 */
export const checkpointBlockBytes = 4096;

/**
 * The number of blocks at the start of a checkpoint file that hold root records. A root record is
 * the entry point to one checkpoint, and successive checkpoints alternate between these blocks.
 */
export const rootBlocks = 2;

/**
 * A reference to a block of the checkpoint file: its number and the checksum of its contents. A
 * block number of 0 is a null reference.
 */
export interface BlockLocation {
  readonly block: number;
  readonly checksum: number;
}

/** The number of pages that one page table covers. */
export const tablePages = checkpointBlockBytes / 8;

/**
 * The contents of a page table: the locations of 512 pages, as pairs of block number and checksum.
 */
export type TableEntries = Uint32Array;

/** A decoded root record. */
export interface RootRecord {
  readonly generation: number;
  /**
   * The location of the checkpoint's directory, which lists its databases and their page tables.
   * The directory occupies consecutive blocks, starting at this one.
   */
  readonly directory: BlockLocation;
  readonly directoryBytes: number;
}

/**
 * The layout of a root record:
 *
 *   u32 magic, u32 format, u64 generation, u32 block, u32 checksum, u64 length,
 *   u32 checksum of the preceding fields
 *
 * The record occupies one sector, which a disk writes atomically. The block holds eight copies, so
 * a corrupt sector does no harm.
 */
const magic = 0x50435144;
const format = 1;
const sectorBytes = 512;
const recordBytes = 36;

type Checksum = (bytes: Uint8Array) => number;

/** Encodes a block with eight copies of a root record. */
export function encodeRoot(root: RootRecord, checksum: Checksum): Buffer {
  const sector = Buffer.alloc(sectorBytes);
  sector.writeUInt32LE(magic, 0);
  sector.writeUInt32LE(format, 4);
  sector.writeBigUInt64LE(BigInt(root.generation), 8);
  sector.writeUInt32LE(root.directory.block, 16);
  sector.writeUInt32LE(root.directory.checksum, 20);
  sector.writeBigUInt64LE(BigInt(root.directoryBytes), 24);
  sector.writeUInt32LE(checksum(sector.subarray(0, recordBytes - 4)), recordBytes - 4);
  return Buffer.concat(Array.from({ length: checkpointBlockBytes / sectorBytes }, () => sector));
}

/** Returns the latest intact root record in `bytes`, or undefined if there is none. */
export function newestRoot(bytes: Buffer, checksum: Checksum): RootRecord | undefined {
  let newest: RootRecord | undefined;
  for (let at = 0; at + recordBytes <= bytes.length; at += sectorBytes) {
    const sector = bytes.subarray(at, at + recordBytes);
    if (sector.readUInt32LE(0) !== magic || sector.readUInt32LE(4) !== format) continue;
    if (sector.readUInt32LE(32) !== checksum(sector.subarray(0, recordBytes - 4))) continue;
    const generation = Number(sector.readBigUInt64LE(8));
    if (newest !== undefined && newest.generation >= generation) continue;
    newest = {
      generation,
      directory: { block: sector.readUInt32LE(16), checksum: sector.readUInt32LE(20) },
      directoryBytes: Number(sector.readBigUInt64LE(24)),
    };
  }
  return newest;
}

/**
 * One database in a checkpoint's directory. `tables` locates its page tables, which in turn locate
 * its pages.
 */
export interface DirectoryEntry {
  /** The database name, decoded as Latin-1. */
  readonly name: string;
  readonly pageCount: number;
  readonly tables: readonly BlockLocation[];
}

/**
 * The decoded directory of a checkpoint, which lists its databases. `meta` identifies the last log
 * entry that the checkpoint includes, and is undefined in a new file that holds no checkpoint yet.
 */
export interface Directory {
  readonly meta: SnapshotMeta | undefined;
  readonly databases: readonly DirectoryEntry[];
}

/**
 * Encodes a directory. An index of 0 means that there is no checkpoint yet.
 *
 *   u64 index, u64 term, u64 configuration index, u32 length, configuration
 *   u32 number of databases
 *   per database: u32 length, name, u32 pages, and per table: u32 block, u32 checksum
 */
export function encodeDirectory({ meta, databases }: Directory): Buffer {
  const configuration =
    meta === undefined ? Buffer.alloc(0) : encodeConfiguration(meta.configuration);
  const sizeBytes = databases.reduce(
    (sum, { name, tables }) => sum + 8 + name.length + 8 * tables.length,
    32 + configuration.length,
  );
  const bytes = Buffer.alloc(sizeBytes);
  bytes.writeBigUInt64LE(BigInt(meta?.index ?? 0), 0);
  bytes.writeBigUInt64LE(BigInt(meta?.term ?? 0), 8);
  bytes.writeBigUInt64LE(BigInt(meta?.configurationIndex ?? 0), 16);
  let at = bytes.writeUInt32LE(configuration.length, 24);
  bytes.set(configuration, at);
  at = bytes.writeUInt32LE(databases.length, at + configuration.length);
  for (const { name, pageCount, tables } of databases) {
    at = bytes.writeUInt32LE(name.length, at);
    at += bytes.write(name, at, 'latin1');
    at = bytes.writeUInt32LE(pageCount, at);
    for (const { block, checksum } of tables) {
      at = bytes.writeUInt32LE(block, at);
      at = bytes.writeUInt32LE(checksum, at);
    }
  }
  return bytes;
}

/**
 * The inverse of `encodeDirectory`.
 * @throws WireError, RangeError if the bytes are not a valid directory
 */
export function decodeDirectory(bytes: Buffer): Directory {
  let at = 28 + bytes.readUInt32LE(24);
  const index = Number(bytes.readBigUInt64LE(0)) as Index;
  const meta: SnapshotMeta | undefined =
    index === 0
      ? undefined
      : {
          index,
          term: Number(bytes.readBigUInt64LE(8)) as Term,
          configuration: decodeConfiguration(bytes.subarray(28, at)),
          configurationIndex: Number(bytes.readBigUInt64LE(16)) as Index,
        };
  const take = (): number => {
    at += 4;
    return bytes.readUInt32LE(at - 4);
  };
  const databases = Array.from({ length: take() }, () => {
    const length = take();
    const name = bytes.toString('latin1', at, at + length);
    at += length;
    const pageCount = take();
    const tables = Array.from({ length: tablesFor(pageCount) }, () => {
      const block = take();
      return { block, checksum: take() };
    });
    return { name, pageCount, tables };
  });
  if (at !== bytes.length) throw new WireError('a directory with trailing bytes');
  return { meta, databases };
}

/** Returns the number of page tables that a database of this size needs. */
export function tablesFor(pageCount: number): number {
  return Math.ceil(pageCount / tablePages);
}
