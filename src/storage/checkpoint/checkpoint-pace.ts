import type { Clock, Timer } from '../../base/clock.ts';
import type { Entry } from '../../raft/types.ts';

/** The pause after a checkpoint takes so many times as long as the checkpoint did. */
const pauseFactor = 2;

/** No pause is shorter. A server that starts has such a pause, too. */
const shortestPauseMs = 1000;

/** When a checkpoint comes early. */
export interface EarlyCheckpoints {
  /** The log has grown by this size since the last checkpoint. */
  readonly logBytes: number;
  /** The databases have this size or more. In smaller ones the same pages change again and again: a late checkpoint writes each only once. */
  readonly dataBytes: number;
}

const never = { logBytes: Number.POSITIVE_INFINITY, dataBytes: Number.POSITIVE_INFINITY };

/**
 * Asks for checkpoints earlier than Raft would, because a start has to apply the log behind the last one. These checkpoints take at most
 * a third of the time. So a server that is busy with checkpoints anyway gets no more of them.
 */
export class CheckpointPace {
  readonly #onDue: () => void;
  readonly #clock: Clock;
  readonly #from: EarlyCheckpoints;
  /** The size of the entries that were appended since the last checkpoint began. */
  #logBytes = 0;
  /** There is a checkpoint, its pause is over, and nobody has asked for the next one yet. */
  #mayAsk = false;
  #pause: Timer | undefined;
  #closed = false;

  /** @param onDue called once when the next checkpoint is due */
  constructor(clock: Clock, from: EarlyCheckpoints = never, onDue = (): void => {}) {
    this.#onDue = onDue;
    this.#clock = clock;
    this.#from = from;
  }

  /** The server has started from a checkpoint of this size, and the log has these entries behind it. */
  startsWith(dataBytes: number, entries: readonly Entry[]): void {
    this.#begin();
    this.logGets(entries);
    this.#pauseAfter(0, dataBytes);
  }

  /** Counts entries that the store appends to the log now. */
  logGets(entries: readonly Entry[]): void {
    for (const { data } of entries) this.#logBytes += data.length;
    if (!this.#mayAsk || this.#logBytes < this.#from.logBytes) return;
    this.#mayAsk = false;
    this.#onDue();
  }

  /** Runs `write`, and returns its result. Undefined means that it has made no checkpoint: then none is asked for. */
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
    this.#pause = this.#clock.after(Math.max(shortestPauseMs, tookMs * pauseFactor), () => {
      this.#mayAsk = true;
      this.logGets([]);
    });
  }
}
