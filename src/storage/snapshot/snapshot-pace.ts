import type { Clock } from '../../base/clock.ts';
import { nextTurn } from '../../base/next-turn.ts';
import { sleep } from '../../base/sleep.ts';
import type { Entry } from '../../raft/types.ts';
import { weightOf } from '../../vfs/checkpoint/sql-state-format.ts';
import { entryHeaderBytes } from '../log/segment.ts';

/**
 * The number of snapshot bytes compressed per event loop turn, which takes a few tenths of a
 * millisecond.
 */
export const stepBytes = 128 * 1024;

/**
 * A snapshot only pauses to make way for log writes if there has been a log write within this many
 * milliseconds.
 */
const busyForMs = 20;

/**
 * While the log is being written to, a snapshot pauses after each step for this many times as long
 * as the step took.
 */
const restFactor = 3;

/** The shortest pause that a timer can provide. */
const minPauseMs = 1;

/**
 * The longest pause between two steps of a snapshot. Pauses are proportional to the time that a
 * step took, which can be very long if it had to wait for the disk, so they need a cap.
 */
export const maxPauseMs = 20;

/**
 * A snapshot stops pausing for log writes if the log grows too fast, namely by more than this
 * fraction of the bytes that the snapshot has written so far. The log cannot be compacted until the
 * snapshot finishes, so heavy write load must not delay it.
 */
const maxLogShare = 1 / 4;

/** Throttles a large snapshot in favor of log writes, which share its thread and disk. */
export class SnapshotPace {
  readonly #clock: Clock;
  /** The number of snapshots being written. Log writes are only counted while there is one. */
  #snapshots = 0;
  #logBytes = 0;
  #busyUntil = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Accounts for entries that the store is appending to the log. */
  recordAppend(entries: readonly Entry[]): void {
    if (this.#snapshots === 0 || entries.length === 0) return;
    for (const entry of entries) this.#logBytes += entryHeaderBytes + weightOf(entry);
    this.#busyUntil = this.#clock.now() + busyForMs;
  }

  /**
   * Yields the same contents in small steps, leaving time for other work in between.
   * @param untilTurn if given, it takes the place of the pauses (see `MemberTurns`)
   */
  async *inSteps(
    chunks: AsyncIterable<Uint8Array>,
    untilTurn?: () => Promise<void>,
  ): AsyncGenerator<Uint8Array> {
    const clock = this.#clock;
    const logBytesBefore = this.#logBytes;
    let bytes = 0;
    let nextBreakAt = stepBytes;
    let restMs = 0;
    this.#snapshots++;
    try {
      for await (const step of stepsOf(chunks)) {
        const beganAt = clock.now();
        yield step;
        restMs += (clock.now() - beganAt) * restFactor;
        bytes += step.length;
        if (bytes < nextBreakAt) continue;
        nextBreakAt = bytes + stepBytes;
        const isAhead = this.#logBytes - logBytesBefore < bytes * maxLogShare;
        if (!isAhead || clock.now() >= this.#busyUntil || untilTurn !== undefined) restMs = 0;
        await untilTurn?.();
        if (restMs < minPauseMs) {
          await nextTurn(clock);
        } else {
          await sleep(clock, Math.min(restMs, maxPauseMs));
          restMs = 0;
        }
      }
    } finally {
      this.#snapshots--;
    }
  }
}

async function* stepsOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    for (let from = 0; from < chunk.length; from += stepBytes) {
      yield chunk.subarray(from, from + stepBytes);
    }
  }
}
