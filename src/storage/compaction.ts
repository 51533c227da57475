import type { Index } from '../base/ids.ts';
import type { CheckpointKeeper } from './checkpoint/checkpoint-keeper.ts';
import { arrivingName, leftoverName, parseFileName } from './directory/file-names.ts';
import type { Disk } from './disk/disk.ts';
import type { Segments } from './log/segments.ts';
import type { WriteQueue } from './log/write-queue.ts';
import type { SnapshotKeeper } from './snapshot/snapshot-keeper.ts';

export interface CompactionGoal {
  /** The files must lose every entry up to this applied one, and every state from before it. */
  readonly index: Index;
  readonly appliedIndex: Index;
  /** The log's reader needs no entry up to this one. */
  readonly removableIndex: Index;
}

/**
 * The outcome of one step:
 * - `done`: the goal is reached.
 * - `working`: a snapshot is being written, or the checkpoint is being wiped.
 * - `needsSnapshot`: the caller must have a snapshot taken, even if the log has not grown.
 * - `unread`: the log's reader still needs entries that have to go.
 * - `blocked`: `problem` says what is in the way.
 */
export interface CompactionStep {
  readonly state: 'done' | 'working' | 'needsSnapshot' | 'unread' | 'blocked';
  /** The last entry that has to go, because it shares a segment with the goal's. 0 once it is gone. */
  readonly lastIndex: Index;
  readonly problem?: string | undefined;
}

export interface CompactionDependencies {
  readonly disk: Disk;
  readonly directory: string;
  readonly queue: WriteQueue;
  readonly log: Segments;
  readonly snapshots: SnapshotKeeper;
  readonly checkpoint: CheckpointKeeper;
  /** Called with the last entry that has been removed. */
  readonly onRemoved: (index: Index) => void;
}

/**
 * Takes the next step toward a directory without history. Each step follows from the files alone, so
 * a restart can interrupt the work anywhere. Nothing is removed before two copies of the data have
 * replaced it. Calls must not overlap.
 */
export async function compactStep(
  deps: CompactionDependencies,
  { appliedIndex, index, removableIndex }: CompactionGoal,
): Promise<CompactionStep> {
  const { checkpoint, directory, disk, log, queue, snapshots } = deps;
  let lastIndex = index;
  await queue.between(async () => {
    lastIndex = await log.endOfSegmentWith(index);
  });
  const outcome = (state: CompactionStep['state'], problem?: string): CompactionStep => ({
    state,
    lastIndex,
    problem,
  });
  const covered = Math.max(index, lastIndex) as Index;
  if (appliedIndex < covered)
    return outcome('blocked', `it has not applied log entry ${covered} yet`);
  if (!snapshots.hasOnlyCopiesFrom(covered)) {
    const { isWriting, writeProblem } = snapshots;
    // A busy server may be writing one checkpoint after another, and never be asked for a snapshot.
    snapshots.requireWhole();
    if (isWriting) return outcome(writeProblem ? 'blocked' : 'working', writeProblem);
    return outcome('needsSnapshot', writeProblem);
  }
  if (lastIndex > removableIndex) return outcome('unread');
  if (lastIndex > 0 && !(await snapshots.removeLogUpTo(lastIndex))) {
    snapshots.requireWhole();
    return outcome('needsSnapshot');
  }
  deps.onRemoved(covered);
  await snapshots.dropArriving();
  const wiping = await queue.watch(checkpoint.wipeSome(index));
  if (wiping === 'unfinished') return outcome('working');
  if (wiping === 'held') {
    return outcome(
      'blocked',
      'a transaction or a snapshot transfer is still reading the earlier data',
    );
  }
  const left = (await disk.list(directory)).find((name) => holdsHistory(name, index));
  if (left !== undefined) return outcome('blocked', `its file ${left} still holds earlier data`);
  await queue.watch(disk.syncDirectory(directory));
  return outcome('done');
}

function holdsHistory(name: string, index: Index): boolean {
  const file = parseFileName(name);
  if (file.kind === 'closed') return file.first <= index;
  if (file.kind === 'snapshot') return file.id.index < index;
  return name === arrivingName || name === leftoverName;
}
