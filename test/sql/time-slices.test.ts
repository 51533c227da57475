import t from 'tap';
import {
  SlicedThread,
  sliceState,
  sliceWord,
  TimeSlices,
} from '../../src/sql/thread/time-slices.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';

/** A statement that uses a CPU whenever it is allowed to. */
interface Statement {
  readonly taker: SlicedThread;
  ranMs: number;
}

/** Runs statements on threads that the test simulates. */
class Bench {
  readonly clock = new VirtualClock();
  readonly slices: TimeSlices;
  hasRequests = true;

  constructor(processors: number) {
    this.slices = new TimeSlices(this.clock, processors, () => this.hasRequests);
  }

  begin(client = 'client', locks = false, wasShort = false): Statement {
    const taker = new SlicedThread();
    this.slices.begin(taker, { client, locks, wasShort });
    return { taker, ranMs: 0 };
  }

  /** Runs the statements for `ms`, and returns the maximum number that ran at once. */
  run(statements: readonly Statement[], ms: number): number {
    let max = 0;
    for (const until = this.clock.now() + ms; this.clock.now() < until; ) {
      const running = statements.filter(({ taker }) => taker.state !== sliceState.wait);
      max = Math.max(max, running.length);
      for (const statement of running) statement.ranMs++;
      this.clock.advance(1);
    }
    return max;
  }
}

t.test('only as many statements run at a time as there are processors, and all continue', (t) => {
  const bench = new Bench(2);
  const statements = Array.from({ length: 16 }, () => bench.begin());
  t.equal(bench.run(statements, 8000), 2);
  for (const { ranMs } of statements) t.ok(ranMs > 900 && ranMs < 1100, `${ranMs} ms`);
  t.end();
});

t.test('where a processor is free, a statement never waits', (t) => {
  const bench = new Bench(3);
  const statements = [bench.begin(), bench.begin()];
  bench.run(statements, 1000);
  t.same(
    statements.map(({ ranMs }) => ranMs),
    [1000, 1000],
  );
  const slices = () => statements.map(({ taker }) => taker.state);
  t.same(
    slices(),
    [sliceState.runAndYield, sliceState.runAndYield],
    'small requests need a processor, too',
  );
  bench.hasRequests = false;
  bench.run(statements, 100);
  t.same(slices(), [sliceState.run, sliceState.run], 'but only while some come');
  bench.hasRequests = true;
  for (const { taker } of statements.splice(1)) bench.slices.end(taker);
  t.same(slices(), [sliceState.run], 'enough are free');
  t.end();
});

t.test('a series of brief statements yields for a while after a small request', (t) => {
  const bench = new Bench(2);
  bench.hasRequests = false;
  const nextState = (): number => {
    bench.slices.end(statement.taker);
    statement = bench.begin();
    return statement.taker.state;
  };
  let statement = bench.begin();
  t.equal(nextState(), sliceState.run);
  bench.slices.noteSmallRequest();
  bench.run([statement], 10);
  t.equal(nextState(), sliceState.runAndYield);
  bench.run([statement], 100);
  t.equal(nextState(), sliceState.run);
  t.end();
});

t.test('the work of beginning and ending statements is reported once', (t) => {
  const handovers: number[] = [];
  const clock = new VirtualClock();
  const slices = new TimeSlices(clock, 1, (count) => handovers.push(count) < 0);
  const taker = new SlicedThread();
  slices.begin(taker, { client: 'client', locks: false, wasShort: false });
  clock.runNext(clock.now() + 100);
  slices.end(taker);
  slices.begin(taker, { client: 'client', locks: false, wasShort: false });
  t.same(handovers, [1, 0, 2]);
  t.end();
});

t.test('of many new statements each runs its first time without a break', (t) => {
  const bench = new Bench(1);
  const statements = Array.from({ length: 5 }, () => bench.begin());
  bench.run(statements, 300);
  t.same(
    statements.map(({ ranMs }) => ranMs),
    [0, 0, 0, 150, 150],
  );
  t.end();
});

t.test('a short statement goes first, but not for ever', (t) => {
  for (const processors of [1, 2]) {
    const bench = new Bench(processors);
    const long = Array.from({ length: 16 }, () => bench.begin());
    bench.run(long, 20_000);
    const short = bench.begin();
    bench.run([short], 100);
    t.ok(short.ranMs >= 50, `${short.ranMs} of 100 ms with ${processors} processors`);
    bench.slices.end(short.taker);
    // Keep all CPUs busy with a stream of short statements.
    for (const statement of long) statement.ranMs = 0;
    for (let round = 0; round < 100; round++) {
      const many = Array.from({ length: processors }, () => bench.begin());
      bench.run([...long, ...many], 100);
      for (const { taker } of many) bench.slices.end(taker);
    }
    const min = Math.min(...long.map(({ ranMs }) => ranMs));
    // Each long statement must get a 10 ms slice at least every two seconds, which adds up to 50 ms
    // over these 10 s.
    t.ok(min >= 50, `a long one ran for ${min} ms of 10 s`);
  }
  t.end();
});

t.test('a statement that was short the last time does not wait for a burst of new ones', (t) => {
  const bench = new Bench(2);
  const burst = Array.from({ length: 4 }, () => bench.begin());
  const short = bench.begin('client', false, true);
  for (let threads = 0; threads < 12; threads++) {
    bench.run([...burst, short], 10);
    burst.push(bench.begin());
  }
  t.equal(short.ranMs, 120);
  t.end();
});

t.test('statements that were short the last time run in order of arrival', (t) => {
  const bench = new Bench(2);
  const begin = () => bench.begin('client', false, true);
  const queue = [begin(), begin()];
  bench.run(queue, 20);
  queue.push(begin(), begin());
  for (let round = 0; round < 10; round++) {
    bench.run(queue, 20);
    const running = queue.map(({ taker }) => taker.state !== sliceState.wait);
    t.same(running, [true, true, false, false], `round ${round}`);
    for (const { taker } of queue.splice(0, 1)) bench.slices.end(taker);
    queue.push(begin());
  }
  t.end();
});

t.test('a write that holds a lock does not wait behind many reads', (t) => {
  const bench = new Bench(2);
  const reads = Array.from({ length: 16 }, () => bench.begin());
  const write = bench.begin('client', true);
  bench.run([...reads, write], 10_000);
  t.ok(write.ranMs > 4000, `${write.ranMs} of 10000 ms`);
  t.ok(Math.min(...reads.map(({ ranMs }) => ranMs)) > 400, 'the reads go on');
  t.end();
});

t.test('a client with many statements does not take the time of one with few', (t) => {
  const bench = new Bench(2);
  const greedy = Array.from({ length: 15 }, () => bench.begin('greedy'));
  const modest = bench.begin('modest');
  bench.run([...greedy, modest], 10_000);
  t.ok(modest.ranMs > 8000, `${modest.ranMs} of 10000 ms`);
  t.end();
});

t.test('what waits for its client or for the disk leaves the processor to others', (t) => {
  const bench = new Bench(1);
  const resting = bench.begin();
  const other = bench.begin();
  Atomics.store(resting.taker.words, sliceWord.blocked, 1);
  bench.run([other], 1000);
  t.ok(other.ranMs >= 980, `${other.ranMs} ms`);
  t.not(resting.taker.state, sliceState.wait, 'it goes on at once');
  t.end();
});

t.test('a statement that has to stop runs until it has', (t) => {
  const bench = new Bench(1);
  const statements = [bench.begin(), bench.begin(), bench.begin()];
  const waiting = statements.find(({ taker }) => taker.state === sliceState.wait) as Statement;
  bench.slices.release(waiting.taker);
  bench.run(statements, 100);
  t.equal(waiting.ranMs, 100);
  t.end();
});
