// Plan: both-nodes

import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import type { Instant } from '../../../src/base/ids.ts';
import {
  type LongTurn,
  TurnMonitor,
  watchTurns,
} from '../../../src/runtime/process/turn-monitor.ts';

/** A thread that the test simulates. */
class PlayedThread {
  readonly watch: TurnMonitor;
  #nowMs = 0;
  #ranMs = 0;
  #waitedMs = 0;
  #due: { readonly at: number; readonly run: () => void } | undefined;
  #idleMs = 0;
  #afterTurn;
  looks = 0;

  constructor(hasTimes = true) {
    this.watch = new TurnMonitor({
      clock: {
        now: () => this.#nowMs as Instant,
        after: (delayMs, run) => {
          this.#due = { at: this.#nowMs + delayMs, run };
          return { cancel: () => (this.#due = undefined) };
        },
      },
      loop: {
        activeMs: () => this.#nowMs - this.#idleMs,
        afterTurn: (run) => {
          this.#afterTurn = run;
          return { cancel: () => (this.#afterTurn = undefined) };
        },
      },
      times: () => (hasTimes ? { ranMs: this.#ranMs, waitedMs: this.#waitedMs } : undefined),
    });
  }

  get now(): number {
    return this.#nowMs;
  }

  /** Simulates one event loop turn. */
  turn({ ran = 0, waited = 0, slept = 0 }): void {
    this.#ranMs += ran;
    this.#waitedMs += waited;
    this.#nowMs += ran + waited + slept;
    const [afterTurn, due] = [this.#afterTurn, this.#due];
    this.#afterTurn = undefined;
    afterTurn?.();
    if (due === undefined || due.at > this.#nowMs) return;
    this.looks++;
    this.#due = undefined;
    due.run();
  }

  /** Simulates many short turns of a busy thread. */
  works(ms: number): void {
    for (const end = this.#nowMs + ms; this.#nowMs < end; ) this.turn({ ran: 1 });
  }

  idles(ms: number): void {
    for (const end = this.#nowMs + ms; this.#nowMs < end; ) {
      this.#idleMs++;
      this.turn({ slept: 1 });
    }
  }
}

t.test('the longest turn of the last minute is known, with what the thread did', (t) => {
  const turns: [Parameters<PlayedThread['turn']>[0], LongTurn['because']][] = [
    [{ ran: 300, waited: 20 }, 'running'],
    [{ ran: 20, waited: 300 }, 'no free processor'],
    [{ ran: 20, slept: 300 }, 'blocked'],
  ];
  for (const [turn, because] of turns) {
    const thread = new PlayedThread();
    thread.works(1000);
    t.ok(thread.watch.longest.ms < 2, 'short turns are not long');
    thread.turn(turn);
    thread.works(100);
    thread.turn({ ran: 100 });
    thread.works(30_000);
    const { longest } = thread.watch;
    t.ok(longest.ms >= 300 && longest.ms <= 320, `${longest.ms} ms`);
    t.equal(longest.because, because);
    thread.works(29_000);
    t.ok(thread.watch.longest.ms >= 300);
    thread.works(2000);
    t.ok(thread.watch.longest.ms < 2, 'after a minute it is forgotten');
  }
  t.end();
});

t.test('when a longer turn is forgotten, a shorter one that came later is the longest', (t) => {
  const thread = new PlayedThread();
  thread.turn({ ran: 300 });
  thread.works(30_000);
  thread.turn({ ran: 200 });
  thread.works(30_000);
  const { ms } = thread.watch.longest;
  t.ok(ms >= 180 && ms <= 200, `${ms} ms`);
  t.end();
});

t.test('a garbage collection is a reason, also when it is reported after the turn', (t) => {
  const thread = new PlayedThread();
  thread.works(1000);
  const from = thread.now;
  thread.turn({ ran: 100 });
  thread.watch.collected(from + 20, 10);
  t.equal(thread.watch.longest.because, 'running');
  thread.watch.collected(from + 30, 60);
  t.equal(thread.watch.longest.because, 'garbage collection');
  t.end();
});

t.test('an idle thread is left asleep', (t) => {
  const thread = new PlayedThread();
  thread.idles(10_000);
  t.equal(thread.looks, 0);
  thread.turn({ slept: 60 });
  t.strictSame(thread.watch.longest, { ms: 40, because: 'blocked' }, 'and still sees a stall');
  t.end();
});

t.test('without the times of the kernel the reason is not known', (t) => {
  const thread = new PlayedThread(false);
  thread.turn({ ran: 300 });
  t.match(thread.watch.longest, { because: undefined });
  t.ok(thread.watch.longest.ms >= 280);
  t.end();
});

t.test('a timer that fires early makes a turn of no length', (t) => {
  let nowMs = 0;
  let fire = (): void => {};
  const watch = new TurnMonitor({
    clock: {
      now: () => nowMs as Instant,
      after: (delayMs, run) => {
        fire = () => {
          nowMs += delayMs - 0.4;
          run();
        };
        return { cancel: () => {} };
      },
    },
    loop: {
      activeMs: () => nowMs,
      afterTurn: (run) => {
        fire = run;
      },
    },
    times: () => ({ ranMs: nowMs, waitedMs: 0 }),
  });
  nowMs += 5;
  fire();
  fire();
  t.strictSame(watch.longest, { ms: 0, because: 'running' });
  t.end();
});

t.test('a real thread that computes is seen', async (t) => {
  const watch = watchTurns();
  await pause(50);
  const until = performance.now() + 400;
  while (performance.now() < until);
  // Let the watch's timer run, so that it notices the long turn.
  await pause(1);
  await nextTurn();
  t.ok(watch.longest.ms >= 150, `${watch.longest.ms} ms`);
  t.type(watch.longest.because, 'string');
  watch.close();
});
