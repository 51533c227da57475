import t from 'tap';
import { JobOutput } from '../../src/sql/thread/job-output.ts';
import { type ToSqlThread, transferListOf } from '../../src/sql/thread/messages.ts';
import type { LongStatement, ThreadStatement } from '../../src/sql/thread/sql-threads.ts';
import {
  type SqlThreadEvents,
  ThreadPool,
  type ThreadPoolDependencies,
} from '../../src/sql/thread/thread-pool.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';

const none = new Uint8Array(0);
const counts = { changes: 0n, totalChanges: 0n, lastInsertRowid: 0n };

/** A pool whose threads the test simulates. */
class Bench {
  readonly clock = new VirtualClock();
  readonly store = new PageStore();
  readonly database = new Database(this.store, 'db');
  readonly threads: FakeThread[] = [];
  readonly pool: ThreadPool;

  constructor(maxThreads: number, deps: Partial<ThreadPoolDependencies> = {}) {
    this.pool = new ThreadPool({
      ...deps,
      clock: this.clock,
      store: this.store,
      maxThreads,
      createThread: (events) => {
        const thread = new FakeThread(events);
        this.threads.push(thread);
        return thread;
      },
    });
  }

  run(client: string): ThreadStatement {
    const { database } = this;
    const statement: LongStatement = {
      client,
      database,
      version: database.committed,
      session: {},
      isForeign: false,
      holdsLock: false,
      job: {
        sql: Buffer.from(client),
        types: none,
        values: none,
        kind: 'read',
        rows: true,
        session: { counts },
        format: 'declared',
        maxRowsBytes: 0,
      },
    };
    return this.pool.run(statement);
  }

  /** Marks threads as ready until the pool starts no more. */
  startAll(): void {
    for (const thread of this.threads) thread.events.ready();
  }

  /** The number of threads that each client is using. */
  get clients(): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const { client = '' } of this.busy) counts[client] = (counts[client] ?? 0) + 1;
    return counts;
  }

  /** The threads that are running a statement. */
  get busy(): FakeThread[] {
    return this.threads.filter(({ job }) => job !== undefined);
  }
}

class FakeThread {
  readonly events: SqlThreadEvents;
  job: number | undefined;
  client: string | undefined;
  terminated = false;

  constructor(events: SqlThreadEvents) {
    this.events = events;
  }

  post(message: ToSqlThread): void {
    if (message.type !== 'run') return;
    this.job = message.id;
    this.client = Buffer.from(message.job.sql).toString();
  }

  terminate(): void {
    this.terminated = true;
  }

  /**
   * Reports that this thread's statement has finished.
   * @param spent whether the thread asks to be retired (see `FromSqlThread`)
   */
  finish(spent = false): void {
    const { job: id } = this;
    if (id === undefined) throw new Error('the thread has no statement');
    this.job = undefined;
    this.events.heard({ type: 'done', id, spent });
  }
}

t.test('the pool knows which texts took long the last time', (t) => {
  const bench = new Bench(1);
  const text = { sql: Buffer.from('VACUUM') };
  t.notOk(bench.pool.wasLong(text));
  for (const [ms, wasLong] of [
    [100, true],
    [10, false],
  ] as const) {
    bench.run('VACUUM');
    bench.startAll();
    bench.clock.after(ms, () => {});
    bench.clock.runNext(Number.POSITIVE_INFINITY);
    bench.busy[0]?.finish();
    t.equal(bench.pool.wasLong(text), wasLong, `${ms} ms`);
    t.notOk(bench.pool.wasLong({ sql: Buffer.from('VACUUM t') }));
  }
  t.end();
});

t.test('one client cannot use all threads', (t) => {
  const bench = new Bench(8);
  for (let i = 0; i < 20; i++) bench.run('greedy');
  bench.startAll();
  t.equal(bench.busy.length, 6);
  const modest = bench.run('modest');
  bench.startAll();
  t.equal(bench.busy.length, 7, 'a client without a thread gets one of the last');
  bench.busy.at(-1)?.finish();
  t.notOk(modest.running);
  t.end();
});

t.test('the next free thread is for the client that has the fewest', (t) => {
  const bench = new Bench(8);
  for (let i = 0; i < 8; i++) bench.run('greedy');
  bench.startAll();
  for (let i = 0; i < 2; i++) bench.run('modest');
  bench.startAll();
  t.same(bench.clients, { greedy: 6, modest: 1 });
  for (const thread of bench.busy.slice(0, 2)) thread.finish();
  t.same(bench.clients, { greedy: 4, modest: 2 }, 'not behind the older statements');
  t.end();
});

t.test('threads start one after another, and one is ready before it is needed', (t) => {
  const bench = new Bench(8);
  for (let i = 0; i < 3; i++) bench.run('client');
  t.equal(bench.threads.length, 1);
  bench.threads[0]?.events.ready();
  t.equal(bench.threads.length, 2);
  bench.startAll();
  t.same([bench.busy.length, bench.threads.length], [3, 4]);
  t.end();
});

t.test('a statement before or behind a burst does not wait for the threads of the burst', (t) => {
  const bench = new Bench(8);
  for (const client of ['first', 'b', 'c', 'd', 'last']) bench.run(client);
  bench.threads[0]?.events.ready();
  bench.threads[1]?.events.ready();
  t.same(bench.clients, { first: 1, last: 1 });
  bench.threads[1]?.finish();
  t.same(bench.clients, { last: 1 }, 'the free thread is for the next statement');
  bench.run('next');
  t.same(bench.clients, { next: 1, last: 1 });
  bench.startAll();
  t.same(bench.clients, { next: 1, b: 1, c: 1, d: 1, last: 1 });
  t.end();
});

t.test('a statement that was short the last time comes before a burst', (t) => {
  const bench = new Bench(8);
  bench.run('short');
  bench.threads[0]?.events.ready();
  bench.threads[0]?.finish();
  for (const client of ['a', 'b', 'short', 'c', 'd']) bench.run(client);
  t.same(bench.clients, { a: 1 });
  bench.threads[1]?.events.ready();
  t.same(bench.clients, { a: 1, short: 1 });
  t.end();
});

t.test('when no thread can start, waiting statements fail one after another', (t) => {
  const bench = new Bench(8);
  const statements = ['a', 'b'].map((client) => bench.run(client));
  bench.threads[0]?.events.ended();
  t.same(
    statements.map(({ running }) => running),
    [true, false],
  );
  bench.threads[1]?.events.ended();
  t.notOk(statements[0]?.running);
  t.end();
});

t.test('threads that are spent end one after another', (t) => {
  const bench = new Bench(8);
  for (let i = 0; i < 3; i++) bench.run('client');
  bench.startAll();
  for (const thread of bench.busy) thread.finish(true);
  const ending = () => bench.threads.filter(({ terminated }) => terminated).length;
  t.equal(ending(), 1);
  bench.threads[0]?.events.ended();
  t.equal(ending(), 2);
  bench.pool.close();
  t.equal(ending(), bench.threads.length);
  t.end();
});

t.test('the last idle thread ends only when it keeps much memory that was given back', (t) => {
  const bench = new Bench(1);
  const { clock, store } = bench;
  const slots = Array.from({ length: 50_000 }, () => store.memory.take());
  bench.run('a');
  bench.startAll();
  bench.busy[0]?.finish();
  while (clock.runNext(60_000));
  t.equal(bench.threads[0]?.terminated, false);
  for (const slot of slots) store.memory.free(slot);
  while (clock.runNext(120_000));
  t.equal(bench.threads[0]?.terminated, true);
  t.end();
});

t.test('some threads wait a minute for the next long statements', (t) => {
  const bench = new Bench(8, { waitingThreads: 3 });
  for (let i = 0; i < 5; i++) bench.run('client');
  bench.startAll();
  for (const thread of bench.busy) thread.finish();
  const left = () => bench.threads.filter(({ terminated }) => !terminated).length;
  const endRetired = () => {
    for (const { terminated, events } of bench.threads) if (terminated) events.ended();
  };
  const runUntil = (ms: number) => {
    while (bench.clock.runNext(ms)) endRetired();
  };
  runUntil(30_000);
  t.equal(left(), 3);
  runUntil(200_000);
  t.equal(left(), 1);
  t.end();
});

t.test('a pool that is closed does not keep the process alive', (t) => {
  const bench = new Bench(4);
  bench.run('a');
  bench.startAll();
  bench.busy[0]?.finish();
  bench.pool.close();
  t.notOk(bench.clock.runNext(Number.MAX_SAFE_INTEGER), 'nothing is left to do');
  t.end();
});

t.test('no statement starts while earlier results are waiting for memory', (t) => {
  const bench = new Bench(1);
  bench.pool.hasBacklog = () => true;
  bench.run('a');
  bench.startAll();
  t.same(bench.clients, {});
  bench.pool.hasBacklog = () => false;
  while (bench.clock.runNext(1000));
  t.same(bench.clients, { a: 1 });
  t.end();
});

t.test('large rows reach the main thread without being copied', (t) => {
  for (const bytes of [100, 2 * 1024 ** 2]) {
    const output = new JobOutput();
    output.rows.take(bytes);
    const { buffer } = output.rows.bytes;
    const transferred = transferListOf({ type: 'done', id: 1, rows: output.takeAll(1) });
    const isOriginal = transferred.map((one) => one === buffer);
    t.same(isOriginal, bytes > 100 ? [true] : [], 'only a shared slab is copied');
  }
  t.end();
});
