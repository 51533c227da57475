import { Failure } from '../../base/errors.ts';
import type { Index, Term } from '../../base/ids.ts';
import type { Entry } from '../../protocol/log.ts';
import { entryTypeNumbers, entryTypeOf } from '../../protocol/peer-codec.ts';
import type { Chain } from './chain.ts';
import { stubIn } from './stub.ts';

/**
 * The contents of a log object before compression and encryption. All integers are little-endian.
 *
 *   u64 format                   1, 2 or, if it has a stub (see stub.ts), 3
 *   u64 index of the first entry
 *   u64 number of entries
 *   from format 2 on             see chain.ts
 *     u64 chain value before the first entry
 *     u64 chain value after the last entry
 *   for each entry
 *     u64 term
 *     u32 type                   1 command, 2 barrier, 3 membership change
 *     u32 size of its data
 *   the data of all entries, concatenated
 *
 * The entry data is described in docs/wire-protocol.md, "Commands".
 */
export interface Run {
  /** One or more consecutive entries. */
  readonly entries: readonly Entry[];
  /**
   * The running hash of the timeline before and after these entries (see chain.ts). Undefined in
   * format 1.
   */
  readonly chain: { readonly before: Chain; readonly after: Chain } | undefined;
}

/** The header size for each format. */
const headSizes: Readonly<Record<string, number>> = { 1: 24, 2: 40, 3: 40 };
const entryHeadBytes = 16;

/** Encodes a run as a list of buffers. */
export function encodeRun({ chain, entries }: Run): Buffer[] {
  const format = chain === undefined ? 1 : entries.some(stubIn) ? 3 : 2;
  const headBytes = headSizes[format] ?? 0;
  const head = Buffer.alloc(headBytes + entries.length * entryHeadBytes);
  head.writeBigUInt64LE(BigInt(format), 0);
  head.writeBigUInt64LE(BigInt(entries[0]?.index ?? 0), 8);
  head.writeBigUInt64LE(BigInt(entries.length), 16);
  if (chain !== undefined) {
    head.writeBigUInt64LE(chain.before, 24);
    head.writeBigUInt64LE(chain.after, 32);
  }
  for (const [i, { term, type, data }] of entries.entries()) {
    const at = headBytes + i * entryHeadBytes;
    head.writeBigUInt64LE(BigInt(term), at);
    head.writeUInt32LE(entryTypeNumbers[type], at + 8);
    head.writeUInt32LE(data.length, at + 12);
  }
  return [head, ...entries.map(({ data }) => data)];
}

/** @throws Failure if the object was written by an incompatible version of dqlited */
export function decodeRun(name: string, content: Buffer): Run {
  const format = content.length < 8 ? 0 : Number(content.readBigUInt64LE(0));
  const headBytes = headSizes[format];
  if (headBytes === undefined || content.length < headBytes) {
    throw new Failure(`${name} in the archive has an unknown format: use a newer dqlited`);
  }
  const first = Number(content.readBigUInt64LE(8));
  const count = Number(content.readBigUInt64LE(16));
  const entries: Entry[] = [];
  let dataAt = headBytes + count * entryHeadBytes;
  for (let i = 0; i < count; i++) {
    const at = headBytes + i * entryHeadBytes;
    const type = entryTypeOf(content.readUInt32LE(at + 8));
    if (type === undefined)
      throw new Failure(`${name} in the archive has an entry of unknown type`);
    const end = dataAt + content.readUInt32LE(at + 12);
    entries.push({
      index: (first + i) as Index,
      term: Number(content.readBigUInt64LE(at)) as Term,
      type,
      data: content.subarray(dataAt, end),
    });
    dataAt = end;
  }
  if (format === 1) return { entries, chain: undefined };
  return {
    entries,
    chain: { before: content.readBigUInt64LE(24), after: content.readBigUInt64LE(32) },
  };
}
