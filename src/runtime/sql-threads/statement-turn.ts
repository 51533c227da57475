import { turn, turnWord } from '../../sql/thread/turns.ts';

/**
 * How often a statement leaves its processor, and for how long. Linux lets a thread that has just woken wait for up to 4 ms when all
 * processors are busy. It finds an idle one at once.
 */
const roomEveryMs = 0.5;
const roomMs = 0.02;

/** Makes the statement of this thread wait while others have their turn: see `Turns`. */
export class StatementTurn {
  readonly #words: Int32Array;
  #leftAt = 0;

  constructor(words: Int32Array) {
    this.#words = words;
  }

  /** Call it often while a statement runs. It returns when the statement may use a processor. */
  await(): void {
    const words = this.#words;
    let present = Atomics.load(words, turnWord.turn);
    if (present === turn.makeRoom && performance.now() >= this.#leftAt + roomEveryMs) {
      Atomics.wait(words, turnWord.turn, present, roomMs);
      this.#leftAt = performance.now();
    }
    while (present === turn.wait) {
      Atomics.wait(words, turnWord.turn, present);
      present = Atomics.load(words, turnWord.turn);
    }
  }

  /** Handles a message. Until the next one this thread needs no processor. */
  work(run: () => void): void {
    Atomics.store(this.#words, turnWord.rests, 0);
    try {
      run();
    } finally {
      Atomics.store(this.#words, turnWord.rests, 1);
    }
  }

  /** Reads from the disk, which needs no processor. */
  rest<Result>(read: () => Result): Result {
    Atomics.store(this.#words, turnWord.rests, 1);
    const result = read();
    Atomics.store(this.#words, turnWord.rests, 0);
    return result;
  }
}
