import { loadHashing } from '../base/hashing.ts';
import { timeAt } from '../protocol/commands.ts';
import type { Entry } from '../protocol/log.ts';
import { entryTypeNumbers } from '../protocol/peer-codec.ts';

/**
 * A digest of all entries of a timeline up to some index. The chain runs over entries, not over pieces, which overlap and merge.
 *
 * Each step is XXH64 with the digest so far as its seed: first over u64 index, u64 term and u64 type, then over the data before the time
 * of a command, then over the data behind it. The time is left out because each writer fills in its own when a C server has led.
 */
export type Chain = bigint;

/** The chain before the first entry of a log. */
export const emptyChain: Chain = 0n;

const timeBytes = 8;

/** The chain after these entries. */
export async function chainAfter(before: Chain, entries: readonly Entry[]): Promise<Chain> {
  const { h64Raw } = await loadHashing();
  const head = Buffer.alloc(24);
  let chain = before;
  for (const entry of entries) {
    head.writeBigUInt64LE(BigInt(entry.index), 0);
    head.writeBigUInt64LE(BigInt(entry.term), 8);
    head.writeUInt32LE(entryTypeNumbers[entry.type], 16);
    chain = h64Raw(head, chain);
    for (const part of withoutTime(entry)) chain = h64Raw(part, chain);
  }
  return chain;
}

/** The data of an entry: in two parts if it has a time between them. */
export function withoutTime({ data, type }: Entry): Buffer[] {
  const at = type === 'command' ? timeAt(data) : undefined;
  return at === undefined ? [data] : [data.subarray(0, at), data.subarray(at + timeBytes)];
}
