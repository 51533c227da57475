// Plan: long

import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { daemonFor } from '../support/daemon.ts';
import { numberSetting } from '../support/settings.ts';
import { metricOf } from '../support/subscriber.ts';
import { until } from '../support/until.ts';

/** All clients keep writing until the slowest has made this many writes. */
const rounds = numberSetting('WRITE_ROUNDS', { short: 5, full: 5, nightly: 60 });

t.setTimeout(300_000 + rounds * 2000);

const rows = 20_000;
const numbers = `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${rows})`;

t.test('no write is lost when long and short ones run together', async (t) => {
  // With this little memory, some pages of the long writes spill to disk.
  const server = await daemonFor(t, ['--memory', '24MiB', '--busy-timeout', '1h']);
  const open = () => connect({ servers: [server.address], database: 'd', connections: 1 });
  const database = await open();
  await database.exec('CREATE TABLE sums(id INTEGER PRIMARY KEY, v INTEGER, filler)');
  await database.exec('CREATE TABLE large(v); CREATE TABLE small(v)');
  await database.exec(`${numbers} INSERT INTO sums SELECT i, 0, hex(zeroblob(100)) FROM n`);

  let unfinished = 0;
  const repeat = async (sql: string): Promise<number> => {
    unfinished++;
    const client = await open();
    let count = 0;
    while (unfinished > 0 && t.passing()) {
      await client.exec(sql);
      if (++count === rounds) unfinished--;
    }
    client.close();
    return count;
  };
  const [one, other, single, large, small] = await Promise.all([
    repeat('UPDATE sums SET v = v + 1'),
    repeat('UPDATE sums SET v = v + 1'),
    repeat(`UPDATE sums SET v = v + 1000000 WHERE id = 1 + abs(random() % ${rows})`),
    repeat('INSERT INTO large VALUES (randomblob(2000000))'),
    repeat("INSERT INTO small VALUES ('a small row')"),
  ]);
  const [found] = await database
    .query(
      `SELECT (SELECT sum(v) FROM sums) AS sum, (SELECT count(*) FROM large) AS large,
         (SELECT count(*) FROM small) AS small`,
    )
    .all();
  t.same(found, { sum: rows * (one + other) + 1_000_000 * single, large, small });
  t.same(await database.query('PRAGMA integrity_check').all(), [{ integrity_check: 'ok' }]);
  t.ok(Math.min(one, other, single, large, small) > 0, 'everybody has written');
  database.close();
});

t.test('busy writers share a connection, and each gets the id of its own row', async (t) => {
  const server = await daemonFor(t);
  const open = () => connect({ servers: [server.address], database: 'd', connections: 1 });
  const clients = await Promise.all(Array.from({ length: 32 }, open));
  await clients[0].exec('CREATE TABLE chain(id INTEGER PRIMARY KEY, client, previous)');
  const insert = 'INSERT INTO chain(client, previous) VALUES (?, last_insert_rowid())';
  const insertMany = () =>
    clients.map(async (client, number) => {
      for (let i = 0; i < 20; i++) await client.run(insert, [number]);
    });
  await until(
    async () => {
      await Promise.all(insertMany());
      return (await metricOf(server.address, 'dqlited_shared_writes_total')) > 100;
    },
    () => 'writes are shared',
  );
  const wrongLinks = `SELECT * FROM (
    SELECT *, lag(id, 1, 0) OVER (PARTITION BY client ORDER BY id) AS expected FROM chain
  ) WHERE previous != expected`;
  t.same(await clients[0].query(wrongLinks).all(), []);
  for (const client of clients) client.close();
});
