import { crc32 } from 'node:zlib';
import type { Index } from '../../base/ids.ts';
import type { Archive } from './archive.ts';
import { type TimelineName, writerName } from './names.ts';

/** What the writers have found out about the archive. Each inherits it from the previous one. */
export interface ArchiveHealth {
  /**
   * When a writer found the location empty and created this archive, which tells it apart from one
   * that was there before. It is dropped after the retention period, or when an operator
   * acknowledges the new archive.
   */
  createdMs?: number | undefined;
  /** When the last complete verification began. */
  verifiedMs?: number | undefined;
  /** What the last verification could not read. The newest state depends on none of it. */
  unreadable?: { readonly count: number; readonly example: string } | undefined;
  /** Set until a new timeline has replaced the damaged one. */
  damage?: { readonly timeline: TimelineName; readonly what: string } | undefined;
  /** When damage was last found in any timeline. */
  damagedMs?: number | undefined;
  /** Whether there are unencrypted objects although the writer has a key. */
  hasUnencrypted?: boolean | undefined;
  /** What `Timeline.keyInUse` has found, by timeline. Only a writer with a key records this. */
  keys?: { readonly [timeline: TimelineName]: string } | undefined;
  /** That writer's retention period, which determines how long an earlier key is needed. */
  keepMs?: number | undefined;
  /** Set if the cluster's archive used to be encrypted. An operator can accept that it no longer is. */
  plaintext?: 'unexpected' | 'accepted' | undefined;
  /** The name of a neighboring archive that ended before this cluster's first write. */
  predecessor?: string | undefined;
  /** `backup erase` of 0.9.0 runs only if this is null, and `Holder.erases` is set. */
  obstacleToErasure?: string | null | undefined;
}

/**
 * The JSON contents of the lease object `writer`, which identifies the current writer and records
 * its progress.
 */
export interface Holder {
  readonly server: string;
  readonly address: string;
  /** A counter that ensures that every renewal changes the object. */
  readonly renewal: number;
  /** Every write acknowledged before this time is in the archive. Undefined if not yet known. */
  readonly completeMs: number | undefined;
  /**
   * Whether the writer is the cluster's leader. If so, it yields the lease to any follower that
   * wants it.
   */
  readonly leads: boolean;
  /**
   * Whether the writer has released the lease, so that another server may take over immediately.
   */
  readonly released: boolean;
  /**
   * A random id that changes each time the writing server restarts. Servers that support only
   * archive format 1 omit this field and all the fields declared below it.
   */
  readonly run?: string;
  /**
   * How far in the past `completeMs` was when the lease was last renewed, measured on a monotonic
   * clock.
   */
  readonly ageMs?: number | undefined;
  /**
   * The timeline to which `completeMs` refers, and an index that the timeline is known to contain.
   */
  readonly end?: { readonly timeline: TimelineName; readonly index: Index } | undefined;
  /** The newest timeline that any writer has started. */
  readonly begun?: TimelineName | undefined;
  /** The current name of the writer's cluster. Releases before 0.4.0 omit this and `health`. */
  readonly cluster?: string | undefined;
  readonly health?: ArchiveHealth;
  readonly erases?: true;
  /** The writer's --backup-interval. Releases before 0.9.0 omit it. */
  readonly intervalMs?: number;
  /**
   * The built-in functions and collations that the writer's extensions replace, so that a
   * verification does not check indexes against them. See `labelOf`. Releases before 0.8.0 omit it.
   */
  readonly replaced?: readonly string[] | undefined;
  /**
   * Set if the writer may leave the object unchanged for this long (see lease-rest.ts). Releases
   * before 0.4.0 neither set nor respect it.
   */
  readonly restMs?: number | undefined;
  /**
   * Set if the whole log was archived at `completeMs`. The writer renews the lease by this time, or
   * as soon as there is a new write, unless it fails first.
   */
  readonly idleUntilMs?: number | undefined;
}

/**
 * Returns the current lease holder, or undefined if there has never been one or the object is
 * corrupt.
 */
export async function holderOf(archive: Archive): Promise<Holder | undefined> {
  const found = await archive.store.get(writerName(archive.cluster));
  return found && decodeHolder(found.bytes);
}

/**
 * Serializes the lease object. The last field, `sum`, is the CRC-32 of the JSON without that field.
 */
export function encodeHolder(holder: Holder): Buffer {
  return Buffer.from(`${JSON.stringify({ ...holder, sum: crc32(JSON.stringify(holder)) })}\n`);
}

/** Parses the lease object. Returns undefined if it is corrupt. */
export function decodeHolder(bytes: Buffer): Holder | undefined {
  try {
    const { sum, ...holder } = JSON.parse(String(bytes)) as Holder & { readonly sum?: number };
    const hasFormat1 = sum === undefined && holder.run === undefined;
    return hasFormat1 || sum === crc32(JSON.stringify(holder)) ? holder : undefined;
  } catch {
    return undefined;
  }
}
