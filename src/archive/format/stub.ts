import { createHash } from 'node:crypto';
import { timeOf } from '../../protocol/commands.ts';
import type { Entry } from '../../protocol/log.ts';

/**
 * What takes the place of an erased log entry. It keeps the three things that other objects and
 * other databases depend on, so that nothing else has to change:
 *
 *   8 bytes   the head of an `undo` command, which has no effect, with a mark
 *   u64       `chainStep`
 *   u64       `timeMs`
 *   32 bytes  `digest`
 */
export interface Stub {
  /** The running hash before the entry, XORed with the one after it. See chain.ts. */
  readonly chainStep: bigint;
  /** Undefined unless the entry was a transaction. */
  readonly timeMs: number | undefined;
  /** See `Anchor`. */
  readonly digest: string;
}

const head = Buffer.from([1, 3, 0, 0, 0xee, 0, 0, 0]);
const digestAt = 24;
const stubBytes = digestAt + 32;

/** Returns the stub for an entry. */
export function stubFor(entry: Entry, chainStep: bigint): Entry {
  const data = Buffer.concat([head], stubBytes);
  data.writeBigUInt64LE(chainStep, 8);
  data.writeBigUInt64LE(BigInt(timeOf(entry.data) ?? 0), 16);
  data.write(digestOfEntry(entry), digestAt, 'hex');
  return { ...entry, data };
}

/** Returns undefined if the entry is not a stub. */
export function stubIn({ data, type }: Entry): Stub | undefined {
  if (data.length !== stubBytes || type !== 'command') return undefined;
  if (!head.equals(data.subarray(0, head.length))) return undefined;
  return {
    chainStep: data.readBigUInt64LE(8),
    timeMs: Number(data.readBigUInt64LE(16)) || undefined,
    digest: data.toString('hex', digestAt),
  };
}

/** Returns the SHA-256 of an entry's payload, even if that has been erased. */
export function digestOfEntry(entry: Entry): string {
  return stubIn(entry)?.digest ?? createHash('sha256').update(entry.data).digest('hex');
}

/** Returns the timestamp of a transaction, even if that has been erased. */
export function timeOfEntry(entry: Entry): number | undefined {
  return entry.type === 'command' ? (timeOf(entry.data) ?? stubIn(entry)?.timeMs) : undefined;
}
