/** Builds small data directories file by file, for the tests of recovery. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { encodePart, pageBytes } from '../../src/protocol/commands.ts';
import { encodeConfiguration } from '../../src/protocol/configuration.ts';
import { headOf } from '../../src/protocol/snapshot-content.ts';
import type { Entry, SnapshotMeta } from '../../src/raft/types.ts';
import { CheckpointFile } from '../../src/storage/checkpoint/checkpoint-file.ts';
import { formatNote } from '../../src/storage/directory/commit-note.ts';
import { closedSegmentName } from '../../src/storage/directory/file-names.ts';
import { encodeMetadata } from '../../src/storage/directory/metadata.ts';
import { readWhole, writeWhole } from '../../src/storage/disk/disk.ts';
import { encodeBatch } from '../../src/storage/log/segment.ts';
import { encodeSnapshotMeta } from '../../src/storage/snapshot/snapshot-meta.ts';
import { MemoryDisk } from './memory-disk.ts';
import { entry, metaAt } from './store-support.ts';

export const directory = '/data';

/** The contents of files, by name. */
export type Files = Record<string, Buffer>;
type Change = (bytes: Buffer) => Buffer;

const unchanged: Change = (bytes) => bytes;

export async function diskWith(files: readonly Files[], at = directory): Promise<MemoryDisk> {
  const disk = new MemoryDisk([at]);
  for (const [name, bytes] of Object.entries<Buffer>(Object.assign({}, ...files))) {
    await writeWhole(disk, `${at}/${name}`, bytes);
  }
  await disk.syncDirectory(at);
  return disk;
}

/** Returns a real directory, for the text files that are not read through a `Disk`. */
export function realDirectory(t, texts: Record<string, string | Buffer>): string {
  const path = mkdtempSync(join(tmpdir(), 'dqlited-recovery-'));
  t.teardown(() => rmSync(path, { recursive: true }));
  for (const [name, text] of Object.entries(texts)) writeFileSync(join(path, name), text);
  return path;
}

export function segmentOf(...batches: readonly Entry[][]): Buffer {
  return Buffer.concat([Buffer.from([1, 0, 0, 0, 0, 0, 0, 0]), ...batches.map(encodeBatch)]);
}

/** Each entry is a batch of 40 bytes, and the first starts at byte 8. */
function segment(first: number, last: number, term: number): Buffer {
  const length = last - first + 1;
  return segmentOf(...Array.from({ length }, (_, at) => [entry(first + at, term, 8)]));
}

export function closed(first: number, last: number, change = unchanged, term = 1): Files {
  return { [closedSegmentName(first, last)]: change(segment(first, last, term)) };
}

/** Returns a closed segment that has one batch for each of these entries. */
export function closedWith(...entries: readonly Entry[]): Files {
  const name = closedSegmentName(entries[0].index, entries.at(-1).index);
  return { [name]: segmentOf(...entries.map((one) => [one])) };
}

export function open(counter: number, count: number, change = unchanged, term = 1): Files {
  return { [`open-${counter}`]: change(segment(1, count, term)) };
}

export function spare(counter: number, sizeBytes = 4096): Files {
  return { [`open-${counter}`]: Buffer.alloc(sizeBytes) };
}

/** Returns an uncompressed snapshot without databases. */
export function snapshot(index: number, term = 1, meta = metaAt(index, term)): Files {
  const name = `snapshot-${term}-${index}-0`;
  return { [name]: headOf(0), [`${name}.meta`]: encodeSnapshotMeta(meta) };
}

export function metadata(term = 1, votedFor?: bigint): Files {
  return { metadata1: encodeMetadata({ version: 1, vote: { term, votedFor } }) };
}

/** Returns the note that the log has reached this entry. */
export function reached(index: number): Files {
  return { appended: Buffer.from(formatNote({ index, term: 1 })) };
}

/** Returns a checkpoint of the database `d`, whose pages are filled with the letter `p`. */
export async function checkpoint(meta: SnapshotMeta, pageCount = 1): Promise<Files> {
  const disk = new MemoryDisk([directory]);
  const path = `${directory}/checkpoint`;
  await CheckpointFile.create(disk, path, `${directory}/tmp-checkpoint`);
  const file = await CheckpointFile.open(disk, path);
  const content = Buffer.alloc(pageBytes, 'p');
  const pages = Array.from({ length: pageCount }, (_, at) => ({ number: at + 1, content }));
  await file.write(meta, [{ name: 'd', isNew: true, pageCount, changed: [pages] }]);
  return { checkpoint: await readWhole(disk, path) };
}

/** Damages every page of a checkpoint. */
export function withBadPages({ checkpoint }: Files): Files {
  const text = checkpoint.toString('latin1').replace(/p{4096}/g, 'q'.repeat(pageBytes));
  return { checkpoint: Buffer.from(text, 'latin1') };
}

export function flip(offset: number): Change {
  return (bytes) => bytes.fill(bytes[offset] ^ 4, offset, offset + 1);
}

/** Damages the payload of a segment's entry, counted from 1. */
export function badEntry(number: number): Change {
  return flip(40 * number);
}

/** Returns the only part of a large transaction. */
export function part(index: number, pageCount = 1): Entry {
  const content = Buffer.alloc(pageBytes, 1);
  const pages = Array.from({ length: pageCount }, (_, at) => ({ number: at + 2, content }));
  return entry(index, 1, encodePart({ name: 'd', number: 0, last: true }, pages));
}

/** Returns servers with the IDs 1, 2, ... and the addresses s1, s2, ... */
export function serversIn(...roles: readonly string[]) {
  return roles.map((role, at) => ({ id: BigInt(at + 1), address: `s${at + 1}`, role }));
}

export function change(index: number, ...roles: readonly string[]): Entry {
  return {
    ...entry(index, 1, encodeConfiguration({ servers: serversIn(...roles) })),
    type: 'change',
  };
}

/** Returns a file's name without leading zeros, and without the time at which it was moved aside. */
export function short(path: string): string {
  return basename(path)
    .replace(/^corrupt-\d+/, 'corrupt')
    .replace(/\b0+(?=\d)/g, '');
}

export function range(segment?: { first: number; last: number }): string {
  return segment ? `${segment.first}-${segment.last}` : 'none';
}

/** Describes findings as `SEVERITY FILE@OFFSET`, with `crash` for a warning that a crash explains. */
export function findingsIn({ findings }): string[] {
  return findings.map(({ mayBeCrash, offset, path, severity }) => {
    return `${mayBeCrash ? 'crash' : severity} ${short(path)}${offset === undefined ? '' : `@${offset}`}`;
  });
}

/** Describes repairs as `KIND FILE`, followed by what remains of a segment. */
export function described(repairs): string[] {
  return repairs.map(({ kind, path, segment, usedBytes }) => {
    return `${kind} ${short(path)}${segment ? ` as ${range(segment)}, ${usedBytes} bytes` : ''}`;
  });
}

/** Records the reads of a disk and the files that are open on it. A read fails if `fails` throws. */
export function watch(disk: MemoryDisk, fails = (_name: string, _offset: number): unknown => {}) {
  const seen = { reads: [] as { name: string; sizeBytes: number }[], open: 0, maxOpen: 0 };
  disk.openForReading = async (path) => {
    const file = disk.openNow(path);
    seen.maxOpen = Math.max(seen.maxOpen, ++seen.open);
    async function read(target: Uint8Array, offset: number): Promise<number> {
      await fails(short(path), offset);
      seen.reads.push({ name: short(path), sizeBytes: target.length });
      return file.read(target, offset);
    }
    return { ...file, read, close: async () => void seen.open-- };
  };
  return seen;
}

/** Returns a function for `watch` that fails each read of one file. */
export function failing(name: string, code: string) {
  return (read: string): void => {
    if (read === name) throw Object.assign(new Error(code), { code });
  };
}
