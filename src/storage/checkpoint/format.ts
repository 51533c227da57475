import { WireError } from '../../base/errors.ts';
import { decodeConfiguration, encodeConfiguration } from '../../protocol/configuration.ts';
import type { Index, SnapshotMeta, Term } from '../../raft/types.ts';

/*
 * A checkpoint file consists of blocks of 4096 bytes.
 *
 *   blocks 0 and 1   the root records: the first has the even generations, the second the odd ones
 *   other blocks     pages of databases, tables, or pieces of a directory; or free
 *
 * A root record says where the directory of its generation is. The directory lists the databases and their tables, and a table
 * lists 512 pages. Whoever names a block also holds its checksum. So a block that was not written, or was written to a wrong
 * place, is found like one that is damaged.
 *
 * No block that the last durable generation needs is ever overwritten.
 */
export const checkpointBlockBytes = 4096;

/** Blocks for root records, at the beginning of the file. */
export const rootBlocks = 2;

/** A block and its checksum. Block 0: there is none. */
export interface Place {
  readonly block: number;
  readonly checksum: number;
}

/** Pages in one table. */
export const tablePages = checkpointBlockBytes / 8;

/** The places of 512 pages: for each page its block and its checksum. */
export type TableEntries = Uint32Array;

/** What a root record says. */
export interface RootRecord {
  readonly generation: number;
  /** The directory lies in consecutive blocks. */
  readonly directory: Place;
  readonly directoryBytes: number;
}

/**
 *   u32 magic, u32 format, u64 generation, u32 block, u32 checksum, u64 length, u32 checksum of all before
 *
 * The record fills one sector, which a disk writes completely or not at all. The block has eight copies of it: a damaged
 * sector does no harm.
 */
const magic = 0x50435144;
const format = 1;
const sectorBytes = 512;
const recordBytes = 36;

type Checksum = (bytes: Uint8Array) => number;

/** A block with eight copies of a root record. */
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

/** The newest root record in these bytes. Undefined: none is whole. */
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

/** A database in a directory. */
export interface DirectoryEntry {
  /** One character for each byte. */
  readonly name: string;
  readonly pageCount: number;
  readonly tables: readonly Place[];
}

/** What a directory holds. `meta` is undefined in a new file. */
export interface Directory {
  readonly meta: SnapshotMeta | undefined;
  readonly databases: readonly DirectoryEntry[];
}

/**
 *   u64 index, u64 term, u64 configuration index, u32 length, configuration; index 0: there is no checkpoint yet
 *   u32 number of databases
 *   for each: u32 length, name, u32 pages, and for each table u32 block, u32 checksum
 */
export function encodeDirectory({ meta, databases }: Directory): Buffer {
  const configuration =
    meta === undefined ? Buffer.alloc(0) : encodeConfiguration(meta.configuration);
  const head = Buffer.alloc(28);
  head.writeBigUInt64LE(BigInt(meta?.index ?? 0), 0);
  head.writeBigUInt64LE(BigInt(meta?.term ?? 0), 8);
  head.writeBigUInt64LE(BigInt(meta?.configurationIndex ?? 0), 16);
  head.writeUInt32LE(configuration.length, 24);
  const pieces = [head, configuration, number(databases.length)];
  for (const { name, pageCount, tables } of databases) {
    const bytes = Buffer.from(name, 'latin1');
    pieces.push(number(bytes.length), bytes, number(pageCount), encodePlaces(tables));
  }
  return Buffer.concat(pieces);
}

/** The inverse of `encodeDirectory`. @throws WireError, RangeError when these bytes are no directory */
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
  if (at !== bytes.length) throw new WireError('a directory with bytes behind its end');
  return { meta, databases };
}

/** How many tables a database of this size has. */
export function tablesFor(pageCount: number): number {
  return Math.ceil(pageCount / tablePages);
}

function number(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}

/** Each checkpoint writes the places of all tables: 512 for each GiB. */
function encodePlaces(places: readonly Place[]): Buffer {
  const bytes = Buffer.alloc(8 * places.length);
  let at = 0;
  for (const { block, checksum } of places) {
    bytes.writeUInt32LE(block, at);
    bytes.writeUInt32LE(checksum, at + 4);
    at += 8;
  }
  return bytes;
}
