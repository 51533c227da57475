import { crc32 } from 'node:zlib';
import type { Index } from '../base/ids.ts';
import type { Archive } from './archive.ts';
import { type TimelineName, writerName } from './names.ts';

/** What the object `writer` holds, as JSON: which server writes the archive, and how far it is. */
export interface Holder {
  readonly server: string;
  readonly address: string;
  /** Grows, so that each renewal changes the object. */
  readonly renewal: number;
  /** Everything that was acknowledged before this time is in the archive. Undefined: not known yet. */
  readonly completeMs: number | undefined;
  /** The server leads the cluster. It writes only as long as no follower wants to. */
  readonly leads: boolean;
  /** The server has stopped: another one may write at once. */
  readonly released: boolean;
  /** Differs for each start of a server. Undefined, like all fields below: the server knows only format 1. */
  readonly run?: string;
  /** How long ago `completeMs` was at this renewal, by a monotonic clock. */
  readonly ageMs?: number | undefined;
  /** The timeline of which `completeMs` speaks, and an entry that it has. */
  readonly end?: { readonly timeline: TimelineName; readonly index: Index } | undefined;
  /** The newest timeline that a writer has begun. */
  readonly begun?: TimelineName | undefined;
}

/** Which server writes the archive at present. Undefined: none ever has, or the object is damaged. */
export async function holderOf(archive: Archive): Promise<Holder | undefined> {
  const found = await archive.store.get(writerName(archive.cluster));
  return found && decodeHolder(found.bytes);
}

/** The last field, `sum`, is the CRC-32 of the JSON without it. */
export function encodeHolder(holder: Holder): Buffer {
  return Buffer.from(`${JSON.stringify({ ...holder, sum: crc32(JSON.stringify(holder)) })}\n`);
}

/** Undefined: the object is damaged. */
export function decodeHolder(bytes: Buffer): Holder | undefined {
  try {
    const { sum, ...holder } = JSON.parse(String(bytes)) as Holder & { readonly sum?: number };
    const hasFormat1 = sum === undefined && holder.run === undefined;
    return hasFormat1 || sum === crc32(JSON.stringify(holder)) ? holder : undefined;
  } catch {
    return undefined;
  }
}
