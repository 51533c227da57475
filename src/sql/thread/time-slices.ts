import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

/** Words of shared memory between the main thread and one SQL thread. */
export const sliceWord = {
  /** The main thread writes it: one of `sliceState`. */
  state: 0,
  /** The thread writes it. 1: the statement waits for its client or for the disk, and uses no processor. */
  rests: 1,
} as const;

/**
 * The states of a statement. `wait`: others have their time slices. `run`: it has a processor. `giveWay`: it has one, too, but long statements use all
 * processors, or all but one, and have to leave them now and then to the threads that answer small requests.
 */
export const sliceState = { wait: 0, run: 1, giveWay: 2 } as const;
type SliceState = (typeof sliceState)[keyof typeof sliceState];

/** How long a statement runs before others have their time slices: the first one while there are short statements. Each change costs small requests some time. */
const sliceMs = 10;
const longSliceMs = 50;

/**
 * A statement is short until it has run for this time. Threads that start may have the processor meanwhile, so one that was short the
 * last time gets more.
 */
const shortMs = { unknown: 150, known: 600 } as const;

/**
 * A short statement counts as a long one that has waited for this time. So it goes first, and long ones still have their time slices. One that has
 * begun is not interrupted by other short ones: if all had time slices, none would end soon.
 */
const shortClaimMs = 1000;

/** The time that a statement waits counts so many times when other clients may wait for its lock. */
const lockWeight = 8;

/** A statement that runs in time slices. */
export interface SlicedStatement {
  readonly client: string;
  /** Other clients may wait for a lock until the statement has ended. */
  readonly locks: boolean;
  /** The statement was short the last time. */
  readonly wasShort: boolean;
}

/** A thread that shares the processors with others. */
export class SlicedThread {
  /** See `sliceWord`. */
  readonly words = new Int32Array(new SharedArrayBuffer(8));
  /** The one that runs, or the last one. */
  statement: SlicedStatement = { client: '', locks: false, wasShort: false };
  usedMs = 0;
  /** How long the statement has waited since its last whole time slice. */
  waitedMs = 0;

  get state(): SliceState {
    return Atomics.load(this.words, sliceWord.state) as SliceState;
  }

  set state(next: SliceState) {
    const before = Atomics.exchange(this.words, sliceWord.state, next);
    if (before === sliceState.wait && next !== sliceState.wait)
      Atomics.notify(this.words, sliceWord.state);
  }
}

/**
 * Lets only as many long statements run at a time as there are processors. The others wait inside SQLite. If all of them ran, the system
 * would divide the processors among them, and small requests would wait.
 */
export class TimeSlices {
  readonly #clock: Clock;
  readonly #processors: number;
  readonly #hasRequests: () => boolean;
  /** Threads whose statement has not ended. */
  readonly #running = new Set<SlicedThread>();
  #countedAt = 0 as Instant;
  #timer: Timer | undefined;

  /** @param hasRequests whether other requests have come since the last call */
  constructor(clock: Clock, processors: number, hasRequests: () => boolean) {
    this.#clock = clock;
    this.#processors = processors;
    this.#hasRequests = hasRequests;
  }

  /** A thread gets a statement. */
  begin(taker: SlicedThread, statement: SlicedStatement): void {
    taker.statement = statement;
    taker.usedMs = 0;
    taker.waitedMs = 0;
    Atomics.store(taker.words, sliceWord.rests, 0);
    this.#count();
    this.#running.add(taker);
    this.#choose();
  }

  /** The statement has ended, or its thread. */
  end(taker: SlicedThread): void {
    if (!this.#running.delete(taker)) return;
    taker.state = sliceState.run;
    this.#count();
    this.#choose();
  }

  /** The statement has to stop, and runs until it has. */
  release(taker: SlicedThread): void {
    this.#running.delete(taker);
    taker.state = sliceState.run;
  }

  close(): void {
    this.#timer?.cancel();
    this.#running.clear();
  }

  /** Counts the time since the last call. */
  #count(): void {
    const now = this.#clock.now();
    const ms = now - this.#countedAt;
    this.#countedAt = now;
    for (const taker of this.#running) {
      if (taker.state !== sliceState.wait) {
        taker.usedMs += ms;
        // Part of a time slice costs only part of the place in the queue.
        taker.waitedMs *= 1 - Math.min(1, ms / sliceMs);
      } else taker.waitedMs += ms;
    }
  }

  /** Decides who runs now. */
  #choose(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const waiting = new Set<SlicedThread>();
    for (const taker of this.#running) {
      // A statement that rests needs no processor. It may go on at once when its client or the disk has answered.
      if (Atomics.load(taker.words, sliceWord.rests) === 1) taker.state = sliceState.run;
      else waiting.add(taker);
    }
    const clients = new Map<string, number>();
    // Small requests need two processors: one for their client, or for the Raft thread.
    const isFull = waiting.size + 1 >= this.#processors;
    const next = isFull && this.#hasRequests() ? sliceState.giveWay : sliceState.run;
    for (let free = this.#processors; free > 0 && waiting.size > 0; free--) {
      const first = firstOf(waiting, clients);
      waiting.delete(first);
      const { client } = first.statement;
      clients.set(client, (clients.get(client) ?? 0) + 1);
      first.state = next;
    }
    for (const taker of waiting) taker.state = sliceState.wait;
    if (this.#running.size === 0 || this.#running.size + 1 < this.#processors) return;
    const hasShort = [...this.#running].some(isShort);
    this.#timer = this.#clock.after(hasShort ? sliceMs : longSliceMs, () => {
      this.#count();
      this.#choose();
    });
  }
}

/** The client with the fewest time slices comes first, then the statement with the largest claim, then the newest: it may be short, and is not one of a burst. */
function firstOf(
  waiting: ReadonlySet<SlicedThread>,
  clients: ReadonlyMap<string, number>,
): SlicedThread {
  let first: SlicedThread | undefined;
  let fewest = 0;
  let most = 0;
  for (const taker of waiting) {
    const slices = clients.get(taker.statement.client) ?? 0;
    const claim = claimOf(taker);
    if (first !== undefined && (slices > fewest || (slices === fewest && claim < most))) continue;
    first = taker;
    fewest = slices;
    most = claim;
  }
  return first as SlicedThread;
}

function isShort({ statement, usedMs }: SlicedThread): boolean {
  return usedMs < (statement.wasShort ? shortMs.known : shortMs.unknown);
}

function claimOf(taker: SlicedThread): number {
  const { statement, usedMs, waitedMs } = taker;
  const claimMs = waitedMs + sliceMs;
  if (!isShort(taker)) return claimMs * (statement.locks ? lockWeight : 1);
  // Most new statements of a burst are long. One that was short the last time does not wait for them.
  const shortClaimsMs = shortClaimMs * (statement.wasShort ? 2 : 1);
  return Math.max(claimMs, shortClaimsMs + (usedMs > 0 ? 1 : 0));
}
