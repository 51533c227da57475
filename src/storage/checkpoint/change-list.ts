import type { PinnedState } from '../../vfs/checkpoint/checkpoint-port.ts';
import { bytesOfSlice, type PageSlice } from '../../vfs/checkpoint/page-slice.ts';
import { checkpointBlockBytes } from './format.ts';
import type { ChangedPage, DatabaseChange } from './generation-writer.ts';

/** The source of a checkpoint's pages. */
export interface Changes extends Pick<PinnedState, 'changesSince'> {
  /** See `CheckpointFile.write`. */
  readonly stepBytes?: number;
}

/** A checkpoint that is in no hurry writes in small steps, because a log write may wait for one. */
const unhurriedStepBytes = 256 * 1024;

/** Returns the same changes, which await `untilTurn` before each slice if it is given. */
export function inTurns(changes: Changes, untilTurn: (() => Promise<void>) | undefined): Changes {
  if (untilTurn === undefined) return changes;
  return {
    stepBytes: unhurriedStepBytes,
    async *changesSince(earlier) {
      for await (const slice of changes.changesSince(earlier)) {
        await untilTurn();
        yield slice;
      }
    },
  };
}

/**
 * Groups the slices of `PinnedState.changesSince` by database. Each database's changes must be
 * consumed before the next database is requested.
 */
export async function* databasesIn(
  slices: AsyncIterable<PageSlice>,
): AsyncGenerator<DatabaseChange> {
  const list = slices[Symbol.asyncIterator]();
  let next = await list.next();
  async function* pagesOf(name: string): AsyncGenerator<ChangedPage[]> {
    for (; next.done !== true && next.value.name === name; next = await list.next()) {
      const bytes = bytesOfSlice(next.value);
      const { checksums, numbers } = next.value;
      yield numbers.map((number, at) => {
        const from = at * checkpointBlockBytes;
        const content = bytes.subarray(from, from + checkpointBlockBytes);
        return { number, content, checksum: checksums?.[at] };
      });
    }
  }
  try {
    while (next.done !== true) {
      const { name, pageCount, isNew, unchanged } = next.value;
      yield { name, pageCount, isNew, changed: pagesOf(name), ...(unchanged && { unchanged }) };
    }
  } finally {
    await list.return?.();
  }
}
