import { assert } from '../../base/assert.ts';
import { copyBytes } from '../../base/copy-bytes.ts';
import type { Index, Term } from '../../base/ids.ts';
import { entryTypeNumbers, entryTypeOf } from '../../protocol/peer-codec.ts';
import type { Applied } from '../../raft/events.ts';
import type { RestInLog } from '../../raft/released-entry.ts';
import { Parcel } from '../../runtime/rpc/parcel.ts';
import { weightOf } from '../../vfs/checkpoint/sql-state-format.ts';

/**
 * Consecutive committed entries in transit to another thread. Entries that this server proposed are
 * sent without their data, because the main thread already has it.
 */
export interface PackedEntries {
  readonly firstIndex: Index;
  /**
   * Four numbers per entry: its term, its type, its ticket and its payload size. The ticket
   * identifies a proposal made on this server, and is 0 for other entries.
   */
  readonly fields: readonly number[];
  /** The concatenated payloads, or undefined if no entry has one. */
  readonly data: ArrayBuffer | undefined;
  /** The size that `data` would have with whole pages, by which the backlog is measured. */
  readonly weightBytes: number;
  /**
   * An entry may carry only the beginning of its payload. For each such entry, this locates the
   * remainder in the on-disk log (see `Applied.rest`). Undefined if all payloads are complete.
   */
  readonly rests: readonly (RestInLog | undefined)[] | undefined;
}

const fieldsOfEntry = 4;

const noData = new ArrayBuffer(0);

/**
 * Packs entries together with a copy of their payloads, which is transferred to the other thread.
 * The log keeps the originals.
 */
export function packEntries(entries: readonly Applied[]): Parcel<PackedEntries> {
  const firstIndex = entries[0]?.entry.index ?? (0 as Index);
  const fields: number[] = [];
  const buffers: Buffer[] = [];
  let sizeBytes = 0;
  let weightBytes = 0;
  for (const [at, { entry, ticket }] of entries.entries()) {
    assert(entry.index === firstIndex + at, 'applied entries are consecutive');
    const size = ticket === undefined ? entry.data.length : 0;
    fields.push(entry.term, entryTypeNumbers[entry.type], ticket ?? 0, size);
    if (size > 0) buffers.push(entry.data);
    sizeBytes += size;
    if (size > 0) weightBytes += weightOf(entry);
  }
  const data = sizeBytes === 0 ? undefined : joined(buffers, sizeBytes);
  const isWhole = entries.every(({ rest }) => rest === undefined);
  const rests = isWhole ? undefined : entries.map((one) => one.rest);
  return new Parcel({ firstIndex, fields, data, weightBytes, rests }, sizeBytes, data && [data]);
}

/** Unpacks entries. Their payloads are views into the packed buffer. */
export function unpackEntries(packed: PackedEntries): Applied[] {
  const { data: allData = noData, fields, firstIndex, rests } = packed;
  const entries: Applied[] = [];
  let start = 0;
  for (let at = 0; at < fields.length; at += fieldsOfEntry) {
    const [term, typeNumber = 0, ticket, size = 0] = fields.slice(at, at + fieldsOfEntry);
    const type = entryTypeOf(typeNumber);
    assert(type !== undefined, 'entries keep their type between threads');
    const index = (firstIndex + entries.length) as Index;
    const entry = { index, term: term as Term, type, data: Buffer.from(allData, start, size) };
    entries.push({ entry, ticket: ticket || undefined, rest: rests?.[entries.length] });
    start += size;
  }
  return entries;
}

function joined(buffers: readonly Buffer[], sizeBytes: number): ArrayBuffer {
  // Avoid `new Uint8Array`, which would zero-fill the memory first.
  const all = Buffer.allocUnsafeSlow(sizeBytes);
  let at = 0;
  for (const buffer of buffers) {
    copyBytes(buffer, all, at);
    at += buffer.length;
  }
  return all.buffer;
}
