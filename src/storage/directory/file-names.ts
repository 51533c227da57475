import type { Index, Term } from '../../base/ids.ts';

/**
 * The files in a data directory:
 *
 *   metadata1, metadata2               the term and vote
 *   0000000000000001-0000000000000042  a closed segment, named after its first and last index
 *   open-1                             an open segment; each process numbers them from 1
 *   snapshot-<term>-<index>-<time>     a snapshot's data
 *   snapshot-....meta                  the metadata of the snapshot with the same name
 *   checkpoint                         a redundant copy of the databases (checkpoint/format.ts)
 *   arriving                           a partially received snapshot from the leader
 *   arrived                            the remains of an interrupted snapshot transfer
 *   tmp-*                              an unfinished file, removed at the next startup
 *   corrupt-<time>-<name>              a corrupt file that recovery moved aside; never read
 *
 * All other files (dqlite-lock, info.yaml, cluster.yaml, join, ...) belong to other modules, and
 * recovery leaves them alone.
 */
export type FileName =
  | { readonly kind: 'closed'; readonly first: Index; readonly last: Index }
  | { readonly kind: 'open'; readonly counter: number }
  | { readonly kind: 'snapshot'; readonly id: SnapshotId }
  | { readonly kind: 'snapshotMeta'; readonly id: SnapshotId }
  | { readonly kind: 'checkpoint' }
  | { readonly kind: 'temporary' }
  | { readonly kind: 'aside' }
  | { readonly kind: 'metadata' }
  | { readonly kind: 'foreign' };

/**
 * The components of a snapshot's name. `timestamp` only serves to distinguish snapshots with the
 * same term and index.
 */
export interface SnapshotId {
  readonly term: Term;
  readonly index: Index;
  readonly timestamp: number;
}

const closedPattern = /^(\d{16})-(\d{16})$/;
const openPattern = /^open-(\d+)$/;
const snapshotPattern = /^snapshot-(\d+)-(\d+)-(\d+)(\.meta)?$/;

/** The checkpoint file, which speeds up startup. */
export const checkpointName = 'checkpoint';

/**
 * The subdirectory that holds the change feeds (see src/changes/feed/directory-index.ts). Recovery leaves it
 * alone.
 */
export const changesDirectoryName = 'changes';

/**
 * The file that holds a snapshot from the leader while it is being received. Recovery leaves it
 * alone.
 */
export const arrivingName = 'arriving';
/**
 * The file that holds the data received before a snapshot transfer was interrupted, which the next
 * attempt can reuse. Recovery leaves it alone.
 */
export const leftoverName = 'arrived';

/** Classifies a file by its name. */
export function parseFileName(name: string): FileName {
  if (name === 'metadata1' || name === 'metadata2') return { kind: 'metadata' };
  if (name === checkpointName) return { kind: 'checkpoint' };
  if (name.startsWith('tmp-')) return { kind: 'temporary' };
  if (name.startsWith('corrupt-')) return { kind: 'aside' };
  return parseSegmentName(name) ?? parseSnapshotName(name) ?? { kind: 'foreign' };
}

export function closedSegmentName(first: Index, last: Index): string {
  return `${String(first).padStart(16, '0')}-${String(last).padStart(16, '0')}`;
}

export function openSegmentName(counter: number): string {
  return `open-${counter}`;
}

/** Returns the name of a snapshot's data file. Its metadata file has the same name plus `.meta`. */
export function snapshotName(id: SnapshotId): string {
  return `snapshot-${id.term}-${id.index}-${id.timestamp}`;
}

/** Orders snapshots from oldest to newest: by term, then index, then timestamp. */
export function compareSnapshots(a: SnapshotId, b: SnapshotId): number {
  return a.term - b.term || a.index - b.index || a.timestamp - b.timestamp;
}

function parseSegmentName(name: string): FileName | undefined {
  const closed = closedPattern.exec(name);
  if (closed) {
    const first = Number(closed[1]) as Index;
    const last = Number(closed[2]) as Index;
    return first >= 1 && last >= first && Number.isSafeInteger(last)
      ? { kind: 'closed', first, last }
      : { kind: 'foreign' };
  }
  const open = openPattern.exec(name);
  if (open) return { kind: 'open', counter: Number(open[1]) };
  return undefined;
}

function parseSnapshotName(name: string): FileName | undefined {
  const match = snapshotPattern.exec(name);
  if (!match) return undefined;
  const id = {
    term: Number(match[1]) as Term,
    index: Number(match[2]) as Index,
    timestamp: Number(match[3]),
  };
  return { kind: match[4] ? 'snapshotMeta' : 'snapshot', id };
}
