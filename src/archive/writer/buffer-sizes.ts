/** The sizes that bound the archive writer's memory. */
export interface BufferSizes {
  /** Reading from the log pauses while this much compressed data is awaiting upload. */
  readonly queueBytes: number;
  /** A piece of the log is closed and uploaded once its entries reach this size. */
  readonly pieceBytes: number;
  /** The maximum uncompressed size of a piece that is merged from small ones. */
  readonly mergedBytes: number;
}

const maxQueueBytes = 64 * 1024 ** 2;
/** A merge holds several copies of its piece, and a larger piece would save a restore few reads. */
const maxMergedBytes = 8 * 1024 ** 2;

/**
 * Returns the buffer sizes for a server. Readers of the archive accept pieces of any size, so
 * servers with different memory limits can take turns writing it.
 * @param budgetBytes the archive's share of the server's memory limit, if there is one
 */
export function bufferSizes(budgetBytes = maxQueueBytes): BufferSizes {
  const queueBytes = Math.min(budgetBytes, maxQueueBytes);
  return {
    queueBytes,
    pieceBytes: queueBytes / 8,
    mergedBytes: Math.min(queueBytes / 2, maxMergedBytes),
  };
}
