import type { Clock } from '../../base/clock.ts';
import { nextTurn } from '../../base/next-turn.ts';
import type { Entry } from '../../raft/types.ts';
import { entryBytes } from '../log/segment.ts';

/** Compressed between two turns of the event loop: some tenths of a millisecond. */
const stepBytes = 128 * 1024;

/** Clients count as writing for this time after a write of the log. */
const busyForMs = 20;

/** The rest takes so many times as long as the work before it. */
const restFactor = 3;

/** The shortest rest that a timer knows. */
const shortestRestMs = 1;

/** The work before a rest includes waits for the disk, which may be long. */
export const longestRestMs = 20;

/**
 * A snapshot rests only while the log has grown by less than this share of what the snapshot has written. The log cannot become shorter
 * before the snapshot ends, so many writes must not delay it.
 */
const mostLogShare = 1 / 4;

/** Lets the writes of the log go before a large snapshot. Both use the same thread and the same disk. */
export class SnapshotPace {
  readonly #clock: Clock;
  /** How many snapshots are being written. Without one, nothing is counted. */
  #snapshots = 0;
  #logBytes = 0;
  #busyUntil = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts entries that the store appends to the log now. */
  logGets(entries: readonly Entry[]): void {
    if (this.#snapshots === 0 || entries.length === 0) return;
    for (const entry of entries) this.#logBytes += entryBytes(entry);
    this.#busyUntil = this.#clock.now() + busyForMs;
  }

  /** The same content in small steps, with time for other work between them. */
  async *inSteps(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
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
        const isAhead = this.#logBytes - logBytesBefore < bytes * mostLogShare;
        if (!isAhead || clock.now() >= this.#busyUntil) restMs = 0;
        if (restMs < shortestRestMs) {
          await nextTurn(clock);
        } else {
          await new Promise<void>((next) => clock.after(Math.min(restMs, longestRestMs), next));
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
