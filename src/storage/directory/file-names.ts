import type { Index, Term } from '../../base/ids.ts';

/**
 * The names of the files in a data directory:
 *
 *   metadata1, metadata2              term and vote
 *   0000000000000001-0000000000000042 a closed segment: the indexes of its first and last entry
 *   open-1                            an open segment; the numbers start at 1 with every process
 *   snapshot-<term>-<index>-<time>    the content of a snapshot
 *   snapshot-....meta                 the description of the snapshot with that name
 *   checkpoint                        the databases of the newest snapshot once more (checkpoint/format.ts)
 *   arriving, arrived                 what has arrived of a snapshot from the leader, and what an interrupted transfer has left
 *   tmp-*                             an unfinished file: the next start removes it
 *   corrupt-<time>-<name>             a damaged file that recovery moved aside; no server reads it
 *
 * Other modules own the other files (dqlite-lock, info.yaml, cluster.yaml, join, ...): recovery leaves them alone.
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

/** The parts of a snapshot's name. `timestamp` only tells apart snapshots with the same term and index. */
export interface SnapshotId {
  readonly term: Term;
  readonly index: Index;
  readonly timestamp: number;
}

const closedPattern = /^(\d{16})-(\d{16})$/;
const openPattern = /^open-(\d+)$/;
const snapshotPattern = /^snapshot-(\d+)-(\d+)-(\d+)(\.meta)?$/;

/** The file that makes starts quick. */
export const checkpointName = 'checkpoint';

/** The folder of the change feeds: see src/feed/folder-index.ts. Recovery leaves it alone. */
export const changesFolderName = 'changes';

/** What has arrived of a snapshot from the leader. Recovery leaves it alone. */
export const arrivingName = 'arriving';
/** What an interrupted transfer has left. Recovery leaves it alone. */
export const leftoverName = 'arrived';

/** Recognizes a file by its name. */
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

/** The name of the file with a snapshot's content. The name of the description is the same with `.meta` at the end. */
export function snapshotName(id: SnapshotId): string {
  return `snapshot-${id.term}-${id.index}-${id.timestamp}`;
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
