// Plan: long

import { subscribe } from 'node:diagnostics_channel';
import t from 'tap';
import type { RequestMessage } from '../../src/client/index.ts';
import { packageModule } from '../support/embedded.ts';
import { numberSetting } from '../support/settings.ts';

const { startTestCluster } = await packageModule('testing');

const writers = 8;
const rounds = numberSetting('LOST_LEADERS', { short: 3, full: 3, nightly: 10 });

t.test('no write is doubled or lost, and none stays in doubt, when leaders are lost', async (t) => {
  const cluster = await startTestCluster(3);
  t.teardown(() => cluster.stop());
  const database = await cluster.connect('app', { exactlyOnce: true, connections: writers });
  t.teardown(() => database.close());
  // The table has no unique constraint, so a write that is executed twice shows up as a duplicate
  // row.
  await database.exec('CREATE TABLE writes (writer, number)');
  let doubts = 0;
  subscribe('dqlited:request', (message) => {
    const { error, sql } = message as RequestMessage;
    const code = error instanceof Error && 'code' in error ? error.code : undefined;
    if (sql?.endsWith('COMMIT') && (code === 'leadershipLost' || code === 'connection')) doubts++;
  });

  let isOver = false;
  const write = async (writer: number): Promise<number> => {
    let number = 0;
    while (!isOver) {
      const values = [writer, ++number];
      if (number % 3 === 0) {
        await database.transaction((tx) => tx.exec('INSERT INTO writes VALUES (?, ?)', values));
      } else if (number % 3 === 1) {
        const { rowsAffected } = await database.exec('INSERT INTO writes VALUES (?, ?)', values);
        if (rowsAffected !== 1) throw new Error(`${rowsAffected} rows`);
      } else {
        await database.run('INSERT INTO writes VALUES (?, ?) RETURNING number', values);
      }
    }
    return number;
  };
  const writing = Promise.all(Array.from({ length: writers }, (_, writer) => write(writer)));
  writing.catch(() => {});
  // A fault can miss every COMMIT, so add rounds until one has left a write in doubt.
  for (let round = 0; round < (doubts > 0 ? rounds : 5 * rounds); round++) {
    await new Promise((resolve) => setTimeout(resolve, 300));
    const leader = await cluster.leader();
    if (round % 2 === 0) {
      cluster.partition(leader);
      await cluster.leader();
      cluster.heal();
    } else {
      await cluster.kill(leader);
      await cluster.leader();
      await cluster.restart(leader);
    }
  }
  isOver = true;

  const numbers = await writing;
  const wrong = await database.query(
    'SELECT writer, number, count(*) AS times FROM writes GROUP BY writer, number HAVING times > 1',
  );
  t.strictSame(wrong, []);
  const written = numbers.reduce((sum, number) => sum + number, 0);
  t.equal(await database.query('SELECT count(*) FROM writes').value(), written);
  t.ok(doubts > 0, 'the leaders were lost during writes');
  t.comment(`${written} writes, ${doubts} of them were in doubt`);
});
