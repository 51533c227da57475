import { pageBytes } from '../../protocol/commands.ts';

const state = { waiting: 0, found: 1, lost: 2 } as const;
/** The size of the header that precedes the page. */
const headBytes = 8;

/**
 * A slot in shared memory through which the Raft thread delivers a database page that it has
 * fetched from another server. The main thread blocks while it waits for the page.
 */
export class PageReply {
  readonly memory: SharedArrayBuffer;
  readonly #state: Int32Array;

  constructor(memory = new SharedArrayBuffer(headBytes + pageBytes)) {
    this.memory = memory;
    this.#state = new Int32Array(memory, 0, 1);
  }

  /** Delivers the page, or undefined if no server has it. Called on the Raft thread. */
  deliver(page: Uint8Array | undefined): void {
    if (page !== undefined) new Uint8Array(this.memory, headBytes).set(page);
    Atomics.store(this.#state, 0, page === undefined ? state.lost : state.found);
    Atomics.notify(this.#state, 0);
  }

  /**
   * Blocks the main thread until the page is delivered. Returns undefined if it does not arrive in
   * time.
   */
  wait(ms: number): Uint8Array | undefined {
    Atomics.wait(this.#state, 0, state.waiting, ms);
    const isFound = Atomics.load(this.#state, 0) === state.found;
    return isFound ? new Uint8Array(this.memory, headBytes) : undefined;
  }
}
