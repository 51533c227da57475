import type { Clock, Timer } from '../../base/clock.ts';
import type { Entry } from '../../raft/types.ts';
import { weightOf } from '../../vfs/checkpoint/sql-state-format.ts';

/**
 * The minimum wait between a checkpoint and the next early one, as a multiple of the time that the
 * checkpoint took to write.
 */
export const pauseFactor = 2;

/**
 * The shortest wait before an early checkpoint is requested, either after the previous checkpoint
 * or after startup.
 */
export const minPauseMs = 1000;

/** The thresholds for taking a checkpoint early. */
export interface EarlyCheckpoints {
  /** How much the log must have grown since the last checkpoint. */
  readonly logBytes: number;
  /**
   * Early checkpoints are only taken if the databases total at least this many bytes. In smaller
   * databases, the same pages change repeatedly, so it is cheaper to wait and write each of them
   * only once.
   */
  readonly dataBytes: number;
}

const never = { logBytes: Number.POSITIVE_INFINITY, dataBytes: Number.POSITIVE_INFINITY };

/**
 * Requests checkpoints earlier than Raft would, to shorten the log that a restart has to replay.
 * These checkpoints take up at most a third of the elapsed time, so a server that is already busy
 * checkpointing takes no extra ones.
 */
export class CheckpointPace {
  readonly #onDue: () => void;
  readonly #clock: Clock;
  readonly #from: EarlyCheckpoints;
  /** The weight of the entries appended since the last checkpoint began. */
  #logBytes = 0;
  /**
   * Whether an early checkpoint may be requested now. That requires that a checkpoint exists, that
   * the minimum wait since it was written has elapsed, and that the next one has not been requested
   * already.
   */
  #mayAsk = false;
  #pause: Timer | undefined;
  #closed = false;

  /** @param onDue called once each time a checkpoint becomes due */
  constructor(clock: Clock, from: EarlyCheckpoints = never, onDue = (): void => {}) {
    this.#onDue = onDue;
    this.#clock = clock;
    this.#from = from;
  }

  /**
   * Records that the server started from a checkpoint of this size, followed by these log entries.
   */
  startsWith(dataBytes: number, entries: readonly Entry[]): void {
    this.#begin();
    this.recordAppend(entries);
    this.#pauseAfter(0, dataBytes);
  }

  /** Accounts for entries that the store is appending to the log. */
  recordAppend(entries: readonly Entry[]): void {
    for (const entry of entries) this.#logBytes += weightOf(entry);
    if (!this.#mayAsk || this.#logBytes < this.#from.logBytes) return;
    this.#mayAsk = false;
    this.#onDue();
  }

  /**
   * Runs `write`, which writes a checkpoint, and returns its result. The time that it takes
   * determines the wait before the next early checkpoint. If the result is undefined, no checkpoint
   * was written, and no early one will be requested.
   */
  async around<Result>(
    dataBytes: number,
    write: () => Promise<Result | undefined>,
  ): Promise<Result | undefined> {
    const beganAt = this.#clock.now();
    this.#begin();
    const result = await write();
    if (result !== undefined) this.#pauseAfter(this.#clock.now() - beganAt, dataBytes);
    return result;
  }

  close(): void {
    this.#closed = true;
    this.#begin();
  }

  #begin(): void {
    this.#pause?.cancel();
    this.#mayAsk = false;
    this.#logBytes = 0;
  }

  #pauseAfter(tookMs: number, dataBytes: number): void {
    if (this.#closed || dataBytes < this.#from.dataBytes) return;
    this.#pause = this.#clock.after(Math.max(minPauseMs, tookMs * pauseFactor), () => {
      this.#mayAsk = true;
      this.recordAppend([]);
    });
  }
}
