import type { ResponseOf } from '../protocol/responses.ts';

/** A batch of query results. `done` is true in the last batch, which may be empty. */
export type RowBatch = ResponseOf<'rows'>['batch'];

/** The first batch of a query's results, which is usually also the last. */
export interface FirstRows {
  readonly batch: RowBatch;
  /**
   * The remaining batches, or undefined if `batch` is the only one. If it is defined, the caller
   * must call `others.end` when it has finished reading.
   */
  readonly others: OtherRows | undefined;
}

/** The remaining batches of a running query. */
export interface OtherRows {
  /**
   * Returns the next batch. The query is over once a batch has `done` set or this method throws.
   */
  next(): Promise<RowBatch>;
  /** Interrupts the query if it is still running. Never rejects. */
  end(): Promise<void>;
}

/** Yields all batches of a query. Leaving the loop early interrupts the query. */
export async function* batchesOf(read: () => Promise<FirstRows>): AsyncGenerator<RowBatch> {
  const { batch, others } = await read();
  try {
    yield batch;
    for (let { done } = batch; !done && others !== undefined; ) {
      const next = await others.next();
      done = next.done;
      yield next;
    }
  } finally {
    await others?.end();
  }
}

/**
 * Passes each batch to `take` until it returns true or the rows run out. This avoids `batchesOf`,
 * because for the typical single-batch result, async iteration would cost more than the rest of the
 * call.
 */
export async function takeBatches(
  read: () => Promise<FirstRows>,
  take: (batch: RowBatch) => boolean,
): Promise<void> {
  const { batch, others } = await read();
  if (others === undefined) return void take(batch);
  try {
    let next = batch;
    while (!take(next) && !next.done) next = await others.next();
  } finally {
    await others.end();
  }
}

/**
 * Wraps a result so that `ended` is called once when the query finishes, with the error if it
 * failed.
 * @param reclassify returns the error to report instead of the connection's
 */
export function whenEnded(
  found: FirstRows,
  ended: (error?: unknown) => void,
  reclassify = (error: unknown): unknown => error,
): FirstRows {
  const { batch, others } = found;
  if (others === undefined) {
    ended();
    return found;
  }
  let isOver = false;
  const over = (error?: unknown): void => {
    isOver = true;
    ended(error);
  };
  const next = async (): Promise<RowBatch> => {
    try {
      const rows = await others.next();
      if (rows.done) over();
      return rows;
    } catch (error) {
      const failure = reclassify(error);
      over(failure);
      throw failure;
    }
  };
  const end = async (): Promise<void> => {
    if (isOver) return;
    await others.end();
    over();
  };
  return { batch, others: { next, end } };
}
