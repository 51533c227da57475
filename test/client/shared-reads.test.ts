// Plan: long, alone

import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { daemonFor } from '../support/daemon.ts';
import { numberSetting } from '../support/settings.ts';
import { ScriptedServer } from './scripted-server.ts';

/** Builds a query for the numbers from 1 to a limit, or for their count. */
const series = (what: string) =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?) SELECT ${what} FROM n`;

t.test('queries that run at the same time leave in one packet', async (t) => {
  // The client batches only queries that it has measured to be fast, so stop its clock.
  const nowMs = performance.now();
  performance.now = () => nowMs;
  t.teardown(() => void delete performance.now);
  const server = await ScriptedServer.for(t);
  const database = await connect({ servers: [server.address], database: 'app', connections: 2 });
  t.teardown(() => database.close());
  const read = database.prepare('SELECT n');
  const readAll = () => Promise.all(Array.from({ length: 50 }, () => read.query().all()));
  const packetsOf = async (work: () => Promise<unknown>): Promise<number> => {
    const before = server.packets;
    await work();
    return server.packets - before;
  };
  // The shared connection opens in the background, and queries use the pool until it is ready.
  let packets = 50;
  for (let round = 0; packets > 5 && round < 1000; round++) packets = await packetsOf(readAll);
  t.ok(packets <= 5, `${packets} packets for 50 queries`);
  t.strictSame(await readAll(), Array(50).fill([{ n: 1 }]));

  server.fail('SELECT n', 'closed');
  t.strictSame(await readAll(), Array(50).fill([{ n: 1 }]));
});

t.test('each call gets its own response, also when one of them is large or slow', async (t) => {
  const daemon = await daemonFor(t);
  const database = await connect({ servers: [daemon.address], database: 'app' });
  t.teardown(() => database.close());
  const [count, list] = [series('count(*)'), series('i')];
  const quick = () =>
    Promise.all(Array.from({ length: 100 }, (_, i) => database.query(count, [i + 1]).value()));
  const wanted = Array.from({ length: 100 }, (_, i) => i + 1);
  for (let round = 0; round < 3; round++) t.strictSame(await quick(), wanted);

  for (let round = 0; round < 3; round++)
    await Promise.all([1, 2, 3].map((n) => database.query(list, [n]).all()));
  const [large, others] = await Promise.all([database.query(list, [20_000]).all(), quick()]);
  t.equal(large.length, 20_000);
  t.strictSame(others, wanted);

  await quick();
  const many = numberSetting('COUNTED_ROWS', { short: 500_000, full: 500_000, nightly: 5_000_000 });
  const [counted, beside] = await Promise.all([database.query(count, [many]).value(), quick()]);
  t.equal(counted, many);
  t.strictSame(beside, wanted);

  // No machine can finish this query, so the others return only if they do not wait for it.
  let isSlowOver = false;
  const slow = database
    .query(count, [Number.MAX_SAFE_INTEGER], { timeoutMs: Number.POSITIVE_INFINITY })
    .value()
    .finally(() => {
      isSlowOver = true;
    });
  t.strictSame(await quick(), wanted);
  t.notOk(isSlowOver, 'the others did not wait for the slow query');
  database.close();
  await t.rejects(slow);
});
