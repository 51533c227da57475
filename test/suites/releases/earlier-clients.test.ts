// Plan: long

/**
 * Our client and forwarding followers register the same id as go-dqlite, but recognize an unknown
 * outcome by code 10506, which go-dqlite does not get. Those of the last release must get it.
 */
import { subscribe } from 'node:diagnostics_channel';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import type { RequestMessage } from '../../../src/client/index.ts';
import { builtRelease } from '../../support/built-release.ts';
import { loseMajority } from '../../support/lose-majority.ts';
import { lastRelease } from '../../support/releases.ts';
import { numberSetting } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';

t.setTimeout(900_000);

const rounds = numberSetting('LOST_MAJORITIES', { short: 1, full: 1, nightly: 20 });
const insert = 'INSERT INTO writes VALUES (?, ?)';

t.test('the client and followers of the last release store each write exactly once', async (t) => {
  const older = builtRelease(lastRelease().commit);
  const { connect } = await import(join(older, '../../dist/js/client.js'));
  const cluster = await TestCluster.empty(t);
  const current = await cluster.add();
  cluster.command = older;
  await cluster.populate(2);
  await cluster.untilRoles({ voter: 3 });
  const options = { servers: cluster.addresses, database: 'app', timeoutMs: 60_000 };
  const [plain, exact] = [await connect(options), await connect({ ...options, exactlyOnce: true })];
  t.teardown(() => [plain, exact].map((database) => database.close()));
  await plain.exec('CREATE TABLE writes (way, number)');

  const doubts = { exactlyOnce: 0, client: 0, follower: 0 };
  subscribe('dqlited:request', (message) => {
    const { error, sql } = message as RequestMessage;
    if (sql?.endsWith('COMMIT') && error?.code === 'leadershipLost') doubts.exactlyOnce++;
  });
  const checkAndRetry = (way: string, number: number) => {
    doubts[way]++;
    return exact.exec('INSERT INTO writes SELECT ?, ? EXCEPT SELECT * FROM writes', [way, number]);
  };
  const ways = {
    exactlyOnce: (number) => exact.exec(insert, ['exactlyOnce', number]),
    client: (number) =>
      plain.exec(insert, ['client', number]).catch((error) => {
        if (error.code !== 'leadershipLost') throw error;
        return checkAndRetry('client', number);
      }),
    async follower(number) {
      const response = await fetch(`http://${cluster.nodes[1].address}/app`, {
        method: 'POST',
        body: `INSERT INTO writes VALUES ('follower', ${number})`,
      });
      const { code, message } = await response.json();
      if (code === 'OUTCOME_UNKNOWN') await checkAndRetry('follower', number);
      else if (!response.ok) throw new Error(`${code} ${message}`);
    },
  };
  let isOver = false;
  const writing = Promise.all(
    Object.entries(ways).map(async ([way, write]) => {
      let count = 0;
      while (!isOver) await Promise.all([write(++count), pause(20)]);
      return { way, count, different: count };
    }),
  );
  writing.catch(() => {
    isOver = true;
  });
  const hasHitAll = () => Object.values(doubts).every((count) => count > 0);
  for (let round = 0; !isOver && round < rounds + (hasHitAll() ? 0 : 10); round++) {
    if ((await cluster.leader()) !== current) await cluster.members.transfer(BigInt(current.id));
    await pause(300);
    await loseMajority(cluster);
  }
  isOver = true;

  const written = await writing;
  const sql = 'SELECT way, count(*) AS count, count(DISTINCT number) AS different FROM writes';
  for (const wanted of written)
    t.same(
      await plain.query(`${sql} WHERE way = ?`, [wanted.way]),
      [wanted],
      JSON.stringify(wanted),
    );
  t.ok(hasHitAll(), `writes in doubt: ${JSON.stringify(doubts)}`);
});
