import { assert } from '../../base/assert.ts';
import type { Index, Term } from '../../base/ids.ts';
import { entryTypeNumbers, entryTypeOf } from '../../protocol/peer-codec.ts';
import type { Applied } from '../../raft/events.ts';
import type { RestInLog } from '../../raft/released-entry.ts';
import { Parcel } from '../../threads/parcel.ts';

/** Consecutive committed entries on their way to another thread. Own proposals have no data: the main thread has it. */
export interface PackedEntries {
  readonly firstIndex: Index;
  /** For each entry its term, its type, its ticket (0 for entries of others) and the size of its data. */
  readonly fields: readonly number[];
  /** Undefined: no entry has data. */
  readonly data: ArrayBuffer | undefined;
  /** See `Applied`. Undefined: all data is whole. */
  readonly rests: readonly (RestInLog | undefined)[] | undefined;
}

const fieldsOfEntry = 4;

const noData = new ArrayBuffer(0);

/** Packs entries with a copy of their data, whose memory moves to the other thread. The log keeps its own. */
export function packEntries(entries: readonly Applied[]): Parcel<PackedEntries> {
  const firstIndex = entries[0]?.entry.index ?? (0 as Index);
  const fields: number[] = [];
  const buffers: Buffer[] = [];
  let sizeBytes = 0;
  for (const [at, { entry, ticket }] of entries.entries()) {
    assert(entry.index === firstIndex + at, 'applied entries are consecutive');
    const size = ticket === undefined ? entry.data.length : 0;
    fields.push(entry.term, entryTypeNumbers[entry.type], ticket ?? 0, size);
    if (size > 0) buffers.push(entry.data);
    sizeBytes += size;
  }
  const data = sizeBytes === 0 ? undefined : joined(buffers, sizeBytes);
  const isWhole = entries.every(({ rest }) => rest === undefined);
  const rests = isWhole ? undefined : entries.map((one) => one.rest);
  return new Parcel({ firstIndex, fields, data, rests }, sizeBytes, data && [data]);
}

/** The data of the entries are views of the packed data. */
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
  // `new Uint8Array` would fill the memory with zeros first.
  const all = Buffer.allocUnsafeSlow(sizeBytes);
  let at = 0;
  for (const buffer of buffers) {
    all.set(buffer, at);
    at += buffer.length;
  }
  return all.buffer;
}
