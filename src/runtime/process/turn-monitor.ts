import { PerformanceObserver } from 'node:perf_hooks';
import type { Clock, Timer } from '../../base/clock.ts';
import { type EventLoop, sampleDelays } from '../../base/passive-clock.ts';
import type { ThreadTimes } from '../native/operating-system.ts';
import { system } from '../native/system.ts';
import { backgroundClock, eventLoop, nodeClock } from './node-clock.ts';

/**
 * The main cause of a long event loop turn. `blocked` means that the thread was waiting for the
 * disk or for another thread.
 */
export type TurnReason = 'running' | 'garbage collection' | 'no free processor' | 'blocked';

/** An event loop stall, during which all other work on the thread had to wait. */
export type LongTurn = {
  /** A lower bound on the duration. */
  readonly ms: number;
  /** Undefined if the operating system does not report thread times. */
  readonly because: TurnReason | undefined;
};

export interface TurnMonitorDependencies {
  readonly clock: Clock;
  readonly loop: EventLoop;
  /** Returns the thread's scheduler times, or undefined if they are unavailable. */
  readonly times: () => ThreadTimes | undefined;
  readonly onClose?: () => void;
}

/**
 * How often a timer checks for event loop stalls while the thread is busy. Stalls shorter than this
 * may go unnoticed.
 */
const sampleIntervalMs = 20;
/** Reading a thread's times is slow, so it is done only after this much activity. */
const minActiveMs = 10;
/** How long an event loop stall is remembered for reporting. */
const rememberedMs = 60_000;

interface Turn {
  readonly from: number;
  readonly until: number;
  readonly spent: ThreadTimes | undefined;
}

/** A garbage collection. */
interface Collection {
  readonly from: number;
  readonly until: number;
}

/** Tracks the longest turn of a thread's event loop in the last minute. */
export class TurnMonitor {
  readonly #deps: TurnMonitorDependencies;
  /**
   * The event loop turns of the last minute that could still become the longest as older ones
   * expire. A turn is kept only if it is longer than every later turn, so the first element is the
   * longest.
   */
  readonly #turns: Turn[] = [];
  readonly #collections: Collection[] = [];
  readonly #timer: Timer;
  #sampledActiveMs: number;
  #before: ThreadTimes | undefined;

  constructor(deps: TurnMonitorDependencies) {
    this.#deps = deps;
    this.#sampledActiveMs = deps.loop.activeMs();
    this.#before = deps.times();
    this.#timer = sampleDelays(deps.clock, deps.loop, sampleIntervalMs, (ms) => this.#sample(ms));
  }

  /** The longest turn of the last minute. */
  get longest(): LongTurn {
    this.#forget();
    const [turn] = this.#turns;
    if (turn === undefined) return { ms: 0, because: undefined };
    return { ms: lengthOf(turn), because: this.#reasonFor(turn) };
  }

  /** Records a garbage collection, which may be reported after the turn in which it occurred. */
  collected(from: number, ms: number): void {
    if (ms >= 1) this.#collections.push({ from, until: from + ms });
  }

  close(): void {
    this.#timer.cancel();
    this.#deps.onClose?.();
  }

  #sample(delayMs: number): void {
    const { clock, loop, times } = this.#deps;
    const activeMs = loop.activeMs();
    if (activeMs - this.#sampledActiveMs < minActiveMs) return;
    this.#sampledActiveMs = activeMs;
    const until = clock.now();
    const now = times();
    const spent = now && this.#before && difference(now, this.#before);
    this.#before = now;
    const turn = { from: until - delayMs, until, spent };
    const shorter = this.#turns.findIndex((one) => lengthOf(one) <= lengthOf(turn));
    if (shorter >= 0) this.#turns.length = shorter;
    this.#turns.push(turn);
    this.#forget();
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

/** Starts watching the calling thread. The watch does not keep the thread alive. */
export function watchTurns(): TurnMonitor {
  const times = system.openThreadTimes();
  const watch = new TurnMonitor({
    clock: backgroundClock,
    loop: eventLoop,
    times: () => times?.read(),
    onClose: () => times?.close(),
  });
  const sinceHostStartMs = nodeClock.now() - performance.now();
  const observer = new PerformanceObserver((list) => {
    for (const { duration, startTime } of list.getEntries()) {
      watch.collected(sinceHostStartMs + startTime, duration);
    }
  });
  observer.observe({ entryTypes: ['gc'] });
  return watch;
}
