import t from 'tap';
import { chooseJob, type JobView } from '../../src/sql/thread/thread-choice.ts';

/** Starts jobs until one has to wait. Returns how many have started. */
function start(threads: Set<{ job: JobView }>, next: () => JobView['statement']): number {
  const pool = { threads, maxThreads: 32, hasMemory: () => true };
  for (let count = 0; ; count++) {
    const job = { statement: next(), isPlain: true, isShort: false };
    if (chooseJob(pool as never, [job], () => true, false) === undefined) return count;
    threads.add({ job });
  }
}

t.test('a tenant cannot take all threads from the other tenants of its client', async (t) => {
  const threads = new Set<{ job: JobView }>();
  const [noisy, quiet] = [{}, {}];
  t.equal(
    start(threads, () => ({ client: 'back end', database: noisy })),
    24,
  );
  t.equal(
    start(threads, () => ({ client: 'back end', database: quiet })),
    1,
  );
});

t.test(
  'neither many clients of one database nor one client of many take all threads',
  async (t) => {
    const database = {};
    let clients = 0;
    t.equal(
      start(new Set(), () => ({ client: String(clients++), database })),
      28,
    );
    t.equal(
      start(new Set(), () => ({ client: 'one', database: {} })),
      28,
    );
  },
);
