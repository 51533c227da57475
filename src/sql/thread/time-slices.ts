import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

/** The indexes of the words in the memory shared between the main thread and one SQL thread. */
export const sliceWord = {
  /** The index of the word that holds the statement's `sliceState`. The main thread writes it. */
  state: 0,
  /**
   * Set to 1 by the SQL thread while its statement is blocked on the client or the disk, and is
   * using no CPU.
   */
  blocked: 1,
} as const;

/**
 * The scheduling states of a statement.
 * - `wait`: other statements are using the CPUs.
 * - `run`: the statement may run.
 * - `runAndYield`: the statement may run, but must periodically yield to the threads that serve
 *   small requests, because long statements occupy all CPUs or all but one.
 */
export const sliceState = { wait: 0, run: 1, runAndYield: 2 } as const;
type SliceState = (typeof sliceState)[keyof typeof sliceState];

/**
 * The two lengths of a time slice. The shorter one applies only while there are short statements to
 * schedule, because every switch adds some latency to small requests.
 */
const sliceMs = 10;
const longSliceMs = 50;

/**
 * A running statement is considered short until it has run for this many milliseconds. The larger
 * limit, `known`, applies if the statement was short the last time it ran. It is more lenient
 * because threads that are starting up may take CPU time away from the statement.
 */
const shortMs = { unknown: 150, known: 600 } as const;

/**
 * A long statement's scheduling priority is the time in milliseconds that it has waited. A short
 * statement gets at least this priority, so short statements go first without starving long ones.
 * Once started, a short statement is not preempted by other short ones, because none of them would
 * finish quickly if they all took turns.
 */
const shortClaimMs = 1000;

/**
 * A statement's priority grows with the time that it has waited. That time is multiplied by this
 * factor if the statement holds a lock that other clients may be waiting for.
 */
const lockWeight = 8;

/** A statement that runs in time slices. */
export interface SlicedStatement {
  readonly client: string;
  /** True if other clients may be waiting for a lock that the statement holds. */
  readonly locks: boolean;
  /** True if the statement was short the last time it ran. */
  readonly wasShort: boolean;
  /** Receives the time for which the statement is paused. */
  readonly account?: { pausedMs: number };
}

/** The scheduling state of a thread that shares the CPUs with others. */
export class SlicedThread {
  /**
   * The memory shared with the SQL thread, through which it is paused and resumed. `sliceWord`
   * gives the layout.
   */
  readonly words = new Int32Array(new SharedArrayBuffer(8));
  /** The running statement, or the last one to run. */
  statement: SlicedStatement = { client: '', locks: false, wasShort: false };
  usedMs = 0;
  /** How long the statement has waited since its last full time slice. */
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
 * Schedules long statements so that no more run at once than there are CPUs, while the rest block
 * inside SQLite. If they all ran, the kernel would divide the CPUs among them and small requests
 * would be delayed.
 */
export class TimeSlices {
  readonly #clock: Clock;
  readonly #processors: number;
  readonly #hasRequests: (handovers: number) => boolean;
  /** The threads with an unfinished statement. */
  readonly #running = new Set<SlicedThread>();
  #countedAt = 0 as Instant;
  #timer: Timer | undefined;
  #timerAt = 0;
  #handovers = 0;
  #yieldsUntil = 0;

  /**
   * @param hasRequests returns whether other requests have arrived since the last call. It is told
   * how many statements have begun or ended here in that time
   */
  constructor(clock: Clock, processors: number, hasRequests: (handovers: number) => boolean) {
    this.#clock = clock;
    this.#processors = processors;
    this.#hasRequests = hasRequests;
  }

  /** Starts scheduling a thread that has been given a statement. */
  begin(taker: SlicedThread, statement: SlicedStatement): void {
    taker.statement = statement;
    taker.usedMs = 0;
    taker.waitedMs = 0;
    Atomics.store(taker.words, sliceWord.blocked, 0);
    this.#count();
    this.#running.add(taker);
    this.#handovers++;
    this.#choose();
  }

  /** Stops scheduling a thread whose statement has finished, or that has exited. */
  end(taker: SlicedThread): void {
    if (!this.#running.delete(taker)) return;
    taker.state = sliceState.run;
    this.#handovers++;
    this.#count();
    this.#choose();
  }

  /**
   * Reports a request that needed no thread. A bulk load hands over a statement every few
   * milliseconds, and `hasRequests` cannot discern small requests among that work.
   */
  noteSmallRequest(): void {
    if (this.#running.size > 0) this.#yieldsUntil = this.#clock.now() + longSliceMs;
  }

  /** Lets an interrupted statement run freely until it has stopped. */
  release(taker: SlicedThread): void {
    this.#running.delete(taker);
    taker.state = sliceState.run;
  }

  close(): void {
    this.#timer?.cancel();
    this.#running.clear();
  }

  /** Accounts for the time elapsed since the last call. */
  #count(): void {
    const now = this.#clock.now();
    const ms = now - this.#countedAt;
    this.#countedAt = now;
    for (const taker of this.#running) {
      if (taker.state !== sliceState.wait) {
        taker.usedMs += ms;
        // Running reduces the statement's accumulated waiting time, and hence its priority. A full
        // time slice resets it to zero, and a partial slice reduces it in proportion.
        taker.waitedMs *= 1 - Math.min(1, ms / sliceMs);
      } else {
        taker.waitedMs += ms;
        if (taker.statement.account !== undefined) taker.statement.account.pausedMs += ms;
      }
    }
  }

  /** Decides which statements run next. */
  #choose(): void {
    if (this.#running.size === 0) return;
    const waiting = new Set<SlicedThread>();
    for (const taker of this.#running) {
      // A blocked statement needs no CPU, and may resume as soon as its client or the disk
      // responds.
      if (Atomics.load(taker.words, sliceWord.blocked) === 1) taker.state = sliceState.run;
      else waiting.add(taker);
    }
    const clients = new Map<string, number>();
    // Make statements yield unless at least two CPUs remain free. Small requests need one for the
    // main thread, and one for their client or the Raft thread.
    const isFull = waiting.size + 1 >= this.#processors;
    const hasRequests = this.#hasRequests(this.#handovers) || this.#countedAt < this.#yieldsUntil;
    this.#handovers = 0;
    const next = isFull && hasRequests ? sliceState.runAndYield : sliceState.run;
    for (let free = this.#processors; free > 0 && waiting.size > 0; free--) {
      const first = firstOf(waiting, clients);
      waiting.delete(first);
      const { client } = first.statement;
      clients.set(client, (clients.get(client) ?? 0) + 1);
      first.state = next;
    }
    for (const taker of waiting) taker.state = sliceState.wait;
    if (this.#running.size + 1 < this.#processors) return;
    const afterMs = [...this.#running].some(isShort) ? sliceMs : longSliceMs;
    // Brief statements come and go many times within a slice, and need no timers of their own.
    if (this.#timer !== undefined && this.#timerAt <= this.#countedAt + afterMs) return;
    this.#timer?.cancel();
    this.#timerAt = this.#countedAt + afterMs;
    this.#timer = this.#clock.after(afterMs, () => {
      this.#timer = undefined;
      this.#count();
      this.#choose();
    });
  }
}

/**
 * Picks the next statement to run. The client with the fewest time slices wins. Ties go to the
 * statement with the highest priority. Among equals, statements that are known to be short run in
 * order of arrival. Otherwise the newest wins, because it has the best chance of being short rather
 * than part of a burst.
 */
function firstOf(
  waiting: ReadonlySet<SlicedThread>,
  clients: ReadonlyMap<string, number>,
): SlicedThread {
  let first: SlicedThread | undefined;
  let fewest = 0;
  let max = 0;
  for (const taker of waiting) {
    const slices = clients.get(taker.statement.client) ?? 0;
    const claim = priorityOf(taker);
    const yields = claim < max || (claim === max && taker.statement.wasShort);
    if (first !== undefined && (slices > fewest || (slices === fewest && yields))) continue;
    first = taker;
    fewest = slices;
    max = claim;
  }
  return first as SlicedThread;
}

function isShort({ statement, usedMs }: SlicedThread): boolean {
  return usedMs < (statement.wasShort ? shortMs.known : shortMs.unknown);
}

function priorityOf(taker: SlicedThread): number {
  const { statement, usedMs, waitedMs } = taker;
  const claimMs = waitedMs + sliceMs;
  if (!isShort(taker)) return claimMs * (statement.locks ? lockWeight : 1);
  // In a burst, most new statements turn out to be long, so give a higher priority to one that is
  // known to have been short last time.
  const shortClaimsMs = shortClaimMs * (statement.wasShort ? 2 : 1);
  return Math.max(claimMs, shortClaimsMs + (usedMs > 0 ? 1 : 0));
}
