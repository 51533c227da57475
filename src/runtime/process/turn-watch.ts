import { PerformanceObserver } from 'node:perf_hooks';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { ThreadTimes } from '../../native/operating-system.ts';
import { system } from '../../native/system.ts';
import { nodeClock } from './node-clock.ts';

/** The activity of a thread for most of a long turn. `blocked`: it waited for the disk or for another thread. */
export type TurnReason = 'running' | 'garbage collection' | 'no free processor' | 'blocked';

/** A time in which a thread did not come back to its event loop. Everything that was due on the thread had to wait. */
export type LongTurn = {
  /** At least this long. */
  readonly ms: number;
  /** Undefined: the system does not tell. */
  readonly because: TurnReason | undefined;
};

/** The dependencies of a watch. */
export interface TurnWatchDependencies {
  readonly clock: Pick<Clock, 'after' | 'now'>;
  /** Undefined: the system does not tell. */
  readonly times: () => ThreadTimes | undefined;
  readonly onClose?: () => void;
}

/** How often the watch looks at a thread that works. A turn that is shorter may remain unseen. */
const lookEveryMs = 20;
/** The same for an idle thread: a server that has nothing to do should sleep. */
const idleLookEveryMs = 250;
/** An idle thread runs for a smaller share of the time. */
const idleShare = 0.02;
/** Longer turns than this are forgotten after it. */
const rememberedMs = 60_000;

interface Turn {
  /** When the watch was due. */
  readonly from: number;
  readonly until: number;
  readonly spent: ThreadTimes | undefined;
}

/** A garbage collection. */
interface Collection {
  readonly from: number;
  readonly until: number;
}

/** Measures the longest turn of the event loop of one thread in the last minute. */
export class TurnWatch {
  readonly #deps: TurnWatchDependencies;
  /** Of the last minute, each longer than all that came later: the first one is the longest. */
  readonly #turns: Turn[] = [];
  readonly #collections: Collection[] = [];
  #timer: Timer | undefined;
  #dueAt: Instant;
  #before: ThreadTimes | undefined;

  constructor(deps: TurnWatchDependencies) {
    this.#deps = deps;
    this.#dueAt = deps.clock.now();
    this.#before = deps.times();
    this.#lookIn(lookEveryMs);
  }

  /** The longest turn of the last minute. */
  get longest(): LongTurn {
    this.#forget();
    const [turn] = this.#turns;
    if (turn === undefined) return { ms: 0, because: undefined };
    return { ms: lengthOf(turn), because: this.#reasonFor(turn) };
  }

  /** The thread has collected garbage. It may be told after the turn. */
  collected(from: number, ms: number): void {
    if (ms >= 1) this.#collections.push({ from, until: from + ms });
  }

  close(): void {
    this.#timer?.cancel();
    this.#deps.onClose?.();
  }

  #lookIn(ms: number): void {
    const { clock } = this.#deps;
    this.#dueAt = (clock.now() + ms) as Instant;
    this.#timer = clock.after(ms, () => this.#look(ms));
  }

  #look(everyMs: number): void {
    const { clock, times } = this.#deps;
    const until = clock.now();
    const now = times();
    const spent = now && this.#before && difference(now, this.#before);
    this.#before = now;
    // Node's timers can fire a fraction of a millisecond early, and a turn cannot be negative.
    const turn = { from: Math.min(this.#dueAt, until), until, spent };
    const shorter = this.#turns.findIndex((one) => lengthOf(one) <= lengthOf(turn));
    if (shorter >= 0) this.#turns.length = shorter;
    this.#turns.push(turn);
    this.#forget();
    const isIdle = spent !== undefined && spent.ranMs < idleShare * everyMs;
    this.#lookIn(isIdle ? idleLookEveryMs : lookEveryMs);
  }

  #forget(): void {
    const since = this.#deps.clock.now() - rememberedMs;
    for (const list of [this.#turns, this.#collections]) {
      while ((list[0]?.until ?? since) < since) list.shift();
    }
  }

  #reasonFor(turn: Turn): TurnReason | undefined {
    if (turn.spent === undefined) return undefined;
    const { ranMs, waitedMs } = turn.spent;
    let collectedMs = 0;
    for (const { from, until } of this.#collections) {
      collectedMs += Math.max(0, Math.min(until, turn.until) - Math.max(from, turn.from));
    }
    const ms = lengthOf(turn);
    if (collectedMs > 0 && collectedMs >= ms / 2) return 'garbage collection';
    if (ms - ranMs - waitedMs >= Math.max(ranMs, waitedMs)) return 'blocked';
    return ranMs >= waitedMs ? 'running' : 'no free processor';
  }
}

function lengthOf({ from, until }: Turn): number {
  return until - from;
}

function difference(now: ThreadTimes, before: ThreadTimes): ThreadTimes {
  return { ranMs: now.ranMs - before.ranMs, waitedMs: now.waitedMs - before.waitedMs };
}

/** Watches the thread that calls this. The watch does not keep the thread alive. */
export function watchTurns(): TurnWatch {
  const clock: TurnWatchDependencies['clock'] = {
    now: nodeClock.now,
    after(delayMs, run) {
      const timer = setTimeout(run, delayMs).unref();
      return { cancel: () => clearTimeout(timer) };
    },
  };
  const times = system.openThreadTimes();
  const watch = new TurnWatch({ clock, times: () => times?.read(), onClose: () => times?.close() });
  const sinceHostStartMs = nodeClock.now() - performance.now();
  const observer = new PerformanceObserver((list) => {
    for (const { duration, startTime } of list.getEntries()) {
      watch.collected(sinceHostStartMs + startTime, duration);
    }
  });
  observer.observe({ entryTypes: ['gc'] });
  return watch;
}
