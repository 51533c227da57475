// Plan: long

import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { daemonFor, errorLines } from '../../support/daemon.ts';
import { numberSetting } from '../../support/settings.ts';
import { takePeakBytes } from './memory-limit.ts';

const mib = 1024 ** 2;
const limitMib = numberSetting('MEMORY_LIMIT_MIB', { short: 320, full: 320, nightly: 512 });
/** Scales the load like the server's budgets, which divide what the limit leaves beyond 192 MiB. */
const scaled = (amount: number) => Math.round((amount * (limitMib - 192)) / 320);
/** How many of the large requests store their value. Together, they exceed the page cache. */
const stored = numberSetting('STORED_REQUESTS', { short: 8, full: 8, nightly: 24 });
const series = (count: number) => `generate_series(1, ${count})`;
const times = <T>(count: number, run: (i: number) => Promise<T>) =>
  Promise.allSettled(Array.from({ length: count }, (_, i) => run(i)));
const reasonsOf = (results: PromiseSettledResult<unknown>[]) =>
  results.flatMap((one) => (one.status === 'rejected' ? [String(one.reason.message)] : []));

t.test(
  'greedy clients get errors that name a limit, and the server stays below its own',
  async (t) => {
    const daemon = await daemonFor(t, ['--memory-limit', `${limitMib}MiB`]);
    const open = (database: string, connections: number) =>
      connect({
        servers: [daemon.address],
        database,
        connections,
        timeoutMs: Number.POSITIVE_INFINITY,
      });
    const database = await open('app', 24);
    t.teardown(() => database.close());
    await database.exec('CREATE TABLE t (x)');
    const check = async (name: string, results: PromiseSettledResult<unknown>[]) => {
      const reasons = reasonsOf(results);
      const peakMib = Math.round(takePeakBytes(daemon) / mib);
      t.ok(
        peakMib < limitMib,
        `${name}: ${peakMib} MiB at most, ${reasons.length} of ${results.length} refused`,
      );
      // Accept connection errors too, because a client that is disconnected while it is still
      // sending its message may never receive the reason.
      const known = /--memory|--max-client-memory|database is locked|connection/;
      t.same(
        reasons.filter((reason) => !known.test(reason)),
        [],
        `${name}: no other errors`,
      );
      t.same(await database.query('SELECT 1 AS x').all(), [{ x: 1 }], `${name}: it serves again`);
    };

    const columns = Array.from(
      { length: 60 },
      (_, i) => `max(randomblob(15000000 + ${i} * value))`,
    );
    const wide = await times(scaled(4), () =>
      database.query(`SELECT ${columns} FROM ${series(1)}`).all(),
    );
    t.match(
      reasonsOf(wide),
      Array(scaled(4)).fill(/see --memory-limit/),
      'a row of 900 MB is refused',
    );
    await check('wide rows', wide);

    const sort = `SELECT count(*) FROM (SELECT DISTINCT printf('%500d', value) FROM ${series(60_000)})`;
    const sorts = await times(scaled(8), () => database.query(sort).all());
    t.same(reasonsOf(sorts), [], 'temporary tables go to the disk');
    await check('temporary tables', sorts);

    const long = async () => (await database.query(`SELECT zeroblob(${scaled(4e6)})`).all()).length;
    await check('large results', await times(24, long));

    const blob = Buffer.alloc(scaled(12 * mib), 1);
    const insert = (i: number) =>
      database.exec(`INSERT INTO t VALUES (${i < stored ? '?' : 'length(?)'})`, [blob]);
    await check('large requests', await times(24, insert));

    const many = await open('app', scaled(900));
    t.teardown(() => many.close());
    await check(
      'connections',
      await times(scaled(900), () => many.transaction((tx) => tx.exec('INSERT INTO t VALUES (1)'))),
    );

    await database.exec('DELETE FROM t');
    t.same(errorLines(daemon), []);
  },
);
