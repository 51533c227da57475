import { pageBytes } from '../../protocol/commands.ts';

const state = { waiting: 0, found: 1, lost: 2 } as const;
/** In front of the page. */
const headBytes = 8;

/** A place in shared memory for a page for which the main thread waits. */
export class PageAnswer {
  readonly memory: SharedArrayBuffer;
  readonly #state: Int32Array;

  constructor(memory = new SharedArrayBuffer(headBytes + pageBytes)) {
    this.memory = memory;
    this.#state = new Int32Array(memory, 0, 1);
  }

  /** On the Raft thread. Undefined: no server has the page. */
  give(page: Uint8Array | undefined): void {
    if (page !== undefined) new Uint8Array(this.memory, headBytes).set(page);
    Atomics.store(this.#state, 0, page === undefined ? state.lost : state.found);
    Atomics.notify(this.#state, 0);
  }

  /** On the main thread. Undefined: nobody has given the page in time. */
  wait(ms: number): Uint8Array | undefined {
    Atomics.wait(this.#state, 0, state.waiting, ms);
    const isFound = Atomics.load(this.#state, 0) === state.found;
    return isFound ? new Uint8Array(this.memory, headBytes) : undefined;
  }
}
