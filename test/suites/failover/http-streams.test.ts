// Plan: long

import t from 'tap';
import { execute, LibsqlStream, statement } from '../../support/libsql.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(300_000);

const cluster = await TestCluster.of(t, 3, [
  '--busy-timeout',
  '120000',
  '--idle-transaction-timeout',
  '0',
]);
const close = { type: 'close' };

/** Restarts a server that was killed. Returns the leader, and a database URL on a follower. */
async function roles(database) {
  for (const node of cluster.nodes) if (!node.process.running) await cluster.start(node);
  await cluster.untilApplied();
  const leader = await cluster.leader();
  const follower = cluster.nodes.find((node) => node !== leader);
  return { leader, url: `http://${follower.address}/${database}` };
}

async function plain(url, body) {
  const response = await fetch(url, { method: 'POST', body });
  return { status: response.status, body: await response.json() };
}

/**
 * Kills the leader while `request` is waiting there for the write lock, and resolves to the
 * response.
 */
async function killWhileWaiting({ leader, url }, request) {
  await new LibsqlStream(url).execute('BEGIN IMMEDIATE');
  const response = request();
  await untilWaiting(leader);
  await leader.process.kill();
  return response;
}

async function untilWaiting({ address }) {
  const waits = async () =>
    /"waitsFor":\s*"the write lock"/.test(
      await (await fetch(`http://${address}/api/sessions`)).text(),
    );
  await until(waits, () => 'a statement that waits for the write lock');
}

t.test(
  'a migration that runs again on the next leader has its settings and its stored texts',
  async (t) => {
    const place = await roles('migrate');
    await plain(
      place.url,
      'CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (p REFERENCES p ON DELETE CASCADE); INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1), (2)',
    );
    const results = await killWhileWaiting(place, () =>
      new LibsqlStream(place.url).send(
        { type: 'store_sql', sql_id: 1, sql: 'SELECT count(*) FROM c' },
        execute('PRAGMA foreign_keys=off'),
        execute('BEGIN DEFERRED'),
        { type: 'execute', stmt: { sql_id: 1 } },
        { type: 'store_sql', sql_id: 1, sql: 'DROP TABLE p' },
        execute('CREATE TABLE np (id INTEGER PRIMARY KEY, x)'),
        execute('INSERT INTO np SELECT id, 0 FROM p'),
        { type: 'execute', stmt: { sql_id: 1 } },
        execute('ALTER TABLE np RENAME TO p'),
        execute('COMMIT'),
        close,
      ),
    );
    t.strictSame(
      results.filter(({ code }) => code !== undefined),
      [],
    );
    t.strictSame(
      (await plain(place.url, 'SELECT count(*) AS n FROM c, p WHERE p = id AND x = 0')).body,
      [{ n: 2 }],
    );
  },
);

t.test(
  'a stream continues at the next leader with its settings and counts, but not without its temporary tables',
  async (t) => {
    const { leader, url } = await roles('stream');
    const [set, temporary] = [new LibsqlStream(url), new LibsqlStream(url)];
    await set.send(
      execute('CREATE TABLE t (v)'),
      execute('PRAGMA foreign_keys = OFF'),
      execute('INSERT INTO t (rowid) VALUES (6), (7)'),
    );
    await temporary.execute('CREATE TEMP TABLE t (v)');
    // Send an empty request on each stream, so that neither expires for being idle.
    const keepAlive = () => Promise.all([set.send(), temporary.send()]);
    await cluster.members.transfer(0n, AbortSignal.timeout(60_000));
    await keepAlive();
    t.not(await cluster.leader(), leader);
    const [state, write] = await Promise.all([
      set.execute(
        'SELECT foreign_keys, changes(), total_changes(), last_insert_rowid() FROM pragma_foreign_keys',
      ),
      temporary.execute('DELETE FROM t'),
    ]);
    t.strictSame(
      state.rows[0].map(({ value }) => value),
      ['0', '2', '2', '7'],
    );
    t.match(write, { code: 'TRANSACTION_LOST', message: /temporary tables/ });
    t.strictSame((await plain(url, 'SELECT count(*) AS n FROM t')).body, [{ n: 2 }]);
  },
);

t.test('a write after a PRAGMA is never stored twice, nor after "rolled back"', async (t) => {
  const { leader, url } = await roles('doubles');
  await plain(url, 'CREATE TABLE t (v)');
  const responses = new Map();
  let next = 0;
  let goesOn = true;
  const clients = Array.from({ length: 16 }, async () => {
    while (goesOn) {
      const value = ++next;
      const { body, status } = await plain(
        url,
        `PRAGMA trusted_schema=OFF; INSERT INTO t VALUES (${value})`,
      );
      responses.set(value, body.code ?? status);
    }
  });
  await until(
    () => responses.size > 100,
    () => 'some writes',
  );
  await leader.process.kill();
  goesOn = false;
  await Promise.all(clients);
  const stored = new Map(
    (await plain(url, 'SELECT v, count(*) AS n FROM t GROUP BY v')).body.map(({ v, n }) => [v, n]),
  );
  const allowed = (response) => ({ 200: [1], OUTCOME_UNKNOWN: [0, 1] })[response] ?? [0];
  t.strictSame(
    [...responses].filter(
      ([value, response]) => !allowed(response).includes(stored.get(value) ?? 0),
    ),
    [],
  );
});

t.test('a request of which a part is committed does not say that it was rolled back', async (t) => {
  const { leader, url } = await roles('partly');
  await plain(url, 'CREATE TABLE t (v)');
  // Kill the leader while each script is running this query. The scripts cannot continue on the
  // next leader, because their temporary table is lost.
  const endless =
    'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n';
  const texts = [
    'PRAGMA foreign_keys = ON',
    'CREATE TEMP TABLE mine (v)',
    'INSERT INTO t VALUES (1)',
    endless,
    'INSERT INTO t VALUES (2)',
  ];
  const responses = Promise.all([
    // With a BEGIN of its own, the script runs as written and does not hold the write lock.
    plain(url, [...texts, 'BEGIN', 'COMMIT'].join(';')),
    new LibsqlStream(url).send({ type: 'sequence', sql: texts.join(';') }),
    new LibsqlStream(url).send({
      type: 'batch',
      batch: { steps: texts.map((sql) => ({ stmt: statement(sql) })) },
    }),
  ]);
  const running = async () =>
    (await (await fetch(`http://${leader.address}/api/sessions`)).text()).match(/RECURSIVE/g)
      ?.length;
  await until(
    async () => (await running()) === 3,
    () => 'three endless queries',
  );
  await leader.process.kill();
  const [script, [sequence], [batch]] = await responses;
  t.match(script, { status: 500, body: { code: 'OUTCOME_UNKNOWN', committed: 3 } });
  t.match(sequence, { code: 'OUTCOME_UNKNOWN', message: /committed up to its statement 3/ });
  t.strictSame(
    batch.result.step_errors.map((error) => error?.code ?? 'ok'),
    ['ok', 'ok', 'ok', 'TRANSACTION_LOST', 'TRANSACTION_LOST'],
  );
  t.strictSame((await plain(url, 'SELECT v FROM t')).body, [{ v: 1 }, { v: 1 }, { v: 1 }]);
});
