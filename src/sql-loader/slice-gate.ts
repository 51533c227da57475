import { sliceState, sliceWord } from '../sql/thread/time-slices.ts';

/**
 * A long statement briefly gives up its CPU every `pauseEveryMs`, for `pauseMs`, so that threads
 * with short requests can run. When all CPUs are busy, Linux can delay a newly woken thread by up
 * to 4 ms, whereas an idle CPU runs it immediately.
 */
const pauseEveryMs = 0.5;
const pauseMs = 0.02;

/** Blocks this thread's statement during other threads' time slices (see `TimeSlices`). */
export class SliceGate {
  readonly #words: Int32Array;
  #leftAt = 0;

  constructor(words: Int32Array) {
    this.#words = words;
  }

  /** Blocks until the statement may use a CPU. Call this frequently while a statement runs. */
  await(): void {
    const words = this.#words;
    let present = Atomics.load(words, sliceWord.state);
    if (present === sliceState.runAndYield && performance.now() >= this.#leftAt + pauseEveryMs) {
      Atomics.wait(words, sliceWord.state, present, pauseMs);
      this.#leftAt = performance.now();
    }
    while (present === sliceState.wait) {
      Atomics.wait(words, sliceWord.state, present);
      present = Atomics.load(words, sliceWord.state);
    }
  }

  /**
   * Calls `run` to handle a message from the main thread. Afterwards, marks this SQL thread as
   * needing no CPU until the next message arrives.
   */
  work(run: () => void): void {
    Atomics.store(this.#words, sliceWord.blocked, 0);
    try {
      run();
    } finally {
      Atomics.store(this.#words, sliceWord.blocked, 1);
    }
  }

  /** Performs a disk read, during which this thread is marked as needing no CPU. */
  withoutCpu<Result>(read: () => Result): Result {
    Atomics.store(this.#words, sliceWord.blocked, 1);
    const result = read();
    Atomics.store(this.#words, sliceWord.blocked, 0);
    return result;
  }
}
