import { sliceState, sliceWord } from '../../sql/thread/time-slices.ts';

/**
 * How often a statement leaves its processor, and for how long. Linux lets a thread that has just woken wait for up to 4 ms when all
 * processors are busy. It finds an idle one at once.
 */
const pauseEveryMs = 0.5;
const pauseMs = 0.02;

/** Makes the statement of this thread wait while others have their time slices: see `TimeSlices`. */
export class SliceGate {
  readonly #words: Int32Array;
  #leftAt = 0;

  constructor(words: Int32Array) {
    this.#words = words;
  }

  /** Call it often while a statement runs. It returns when the statement may use a processor. */
  await(): void {
    const words = this.#words;
    let present = Atomics.load(words, sliceWord.state);
    if (present === sliceState.giveWay && performance.now() >= this.#leftAt + pauseEveryMs) {
      Atomics.wait(words, sliceWord.state, present, pauseMs);
      this.#leftAt = performance.now();
    }
    while (present === sliceState.wait) {
      Atomics.wait(words, sliceWord.state, present);
      present = Atomics.load(words, sliceWord.state);
    }
  }

  /** Handles a message. Until the next one this thread needs no processor. */
  work(run: () => void): void {
    Atomics.store(this.#words, sliceWord.rests, 0);
    try {
      run();
    } finally {
      Atomics.store(this.#words, sliceWord.rests, 1);
    }
  }

  /** Reads from the disk, which needs no processor. */
  rest<Result>(read: () => Result): Result {
    Atomics.store(this.#words, sliceWord.rests, 1);
    const result = read();
    Atomics.store(this.#words, sliceWord.rests, 0);
    return result;
  }
}
