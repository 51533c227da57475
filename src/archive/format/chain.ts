import { loadHashing } from '../../base/hashing.ts';
import { isDeltaCommand, timeAt } from '../../protocol/commands.ts';
import type { Entry } from '../../protocol/log.ts';
import { entryTypeNumbers } from '../../protocol/peer-codec.ts';
import { stubIn } from './stub.ts';

/**
 * A running hash of a timeline's entries up to some index. It is computed over entries rather than
 * over the objects that store them (pieces), because pieces can overlap and be merged.
 *
 * Each step is an XXH64 seeded with the previous result. For each entry, the steps cover its index,
 * term and type (each a u64), then the data before the command's timestamp, and then the data after
 * it. The timestamp is excluded because a leader running the C implementation of dqlite does not
 * set one, so each archive writer fills in its own. A delta is hashed whole, because that is what
 * releases that do not know the command do.
 */
export type Chain = bigint;

/** The initial value of the running hash, before the first entry of a log. */
export const emptyChain: Chain = 0n;

const timeBytes = 8;

/** Adds `entries` to the running hash `before`, and returns the new hash. */
export async function chainAfter(before: Chain, entries: readonly Entry[]): Promise<Chain> {
  const { h64Raw } = await loadHashing();
  const head = Buffer.alloc(24);
  let chain = before;
  for (const entry of entries) {
    const stub = stubIn(entry);
    if (stub !== undefined) {
      chain ^= stub.chainStep;
      continue;
    }
    head.writeBigUInt64LE(BigInt(entry.index), 0);
    head.writeBigUInt64LE(BigInt(entry.term), 8);
    head.writeUInt32LE(entryTypeNumbers[entry.type], 16);
    chain = h64Raw(head, chain);
    for (const part of withoutTime(entry)) chain = h64Raw(part, chain);
  }
  return chain;
}

/**
 * Returns an entry's data without its timestamp: in two parts if it has one, and otherwise whole.
 */
export function withoutTime({ data, type }: Entry): Buffer[] {
  const at = type === 'command' && !isDeltaCommand(data) ? timeAt(data) : undefined;
  return at === undefined ? [data] : [data.subarray(0, at), data.subarray(at + timeBytes)];
}
