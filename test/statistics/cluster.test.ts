// Plan: long

import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import type { StatementReport } from '../../src/protocol/statement-statistics.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { LibsqlStream, statement } from '../support/libsql.ts';
import { numberSetting } from '../support/settings.ts';
import { metricOf, Subscriber } from '../support/subscriber.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { TokenSigner } from '../support/tokens.ts';
import { until } from '../support/until.ts';
import { ask, HranaSocket } from '../support/web-client.ts';

const callsOf = ({ statements }: StatementReport): Record<string, number> =>
  Object.fromEntries(statements.map(({ calls, sql }) => [sql, calls]));

t.test('statement statistics on three servers', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const leader = await cluster.leader();
  const [follower, other] = cluster.nodes.filter((node) => node !== leader);
  if (follower === undefined || other === undefined) throw new Error('there are two followers');
  const remote = ['--servers', follower.address];
  const report = async (...args: string[]): Promise<StatementReport> =>
    JSON.parse((await dqlited(['statements', '--json', ...args, ...remote])).out);
  const database = await connect({ servers: cluster.addresses, database: 'shop' });
  t.teardown(() => database.close());
  const rowCount = 100_000;
  await database.exec(`CREATE TABLE orders (id INTEGER PRIMARY KEY, customer, note);
    INSERT INTO orders SELECT value, value, 'x' FROM generate_series(1, ${rowCount});
    CREATE TABLE counter AS SELECT 0 AS n`);
  const scan = 'SELECT id FROM orders WHERE printf(?, customer) = ?';

  await t.test('a client that disconnects after its last row has not failed', async (t) => {
    const calls = numberSetting('BRIEF_CLIENTS', { short: 8, full: 8, nightly: 40 });
    for (let call = 0; call < calls; call++) {
      const brief = await connect({ servers: [leader.address], database: 'shop' });
      await brief.query(scan, ['%d', '7']).all();
      await brief.close();
    }
    const found = (await report('shop')).statements.find(({ sql }) => sql === scan);
    t.has(found, { calls, errors: 0, fullScanSteps: calls * (rowCount - 1) });
  });

  await t.test('the counts equal what the clients sent', async (t) => {
    t.equal((await dqlited(['statements', 'shop', '--reset', ...remote])).code, 0);
    t.strictSame(await report(), { statements: [], count: 0, totalMs: 0, unanswered: [] });
    const frontEnds: ((sql: string) => Promise<unknown>)[] = [
      (sql) => database.query(sql).all().catch(String),
    ];
    for (const address of cluster.addresses) {
      const socket = await HranaSocket.withStream(`ws://${address}/shop`);
      t.teardown(() => socket.socket.close());
      const stream = new LibsqlStream(`http://${address}/shop`);
      // The server repeats this setting on every session that it opens for the stream.
      await stream.execute('PRAGMA recursive_triggers = 1');
      frontEnds.push(
        (sql) => ask(`http://${address}/shop`, { body: sql }),
        (sql) => stream.execute(sql),
        (sql) => socket.value(sql),
      );
    }
    const rounds = numberSetting('STATISTICS_ROUNDS', { short: 2, full: 2, nightly: 3 });
    for (const run of frontEnds) {
      for (let i = 1; i <= rounds; i++) {
        await run(`SELECT note FROM orders WHERE id IN (${'1, '.repeat(i)}2) -- secret`);
        await run(`SELECT id FROM orders WHERE printf('%d secret', customer) = '${i} secret'`);
        await run(`UPDATE orders SET note = 'secret' WHERE id = ${i}`);
      }
      await run("INSERT INTO orders VALUES (1, x'5ec4e7', 'secret')");
      await run("SELECT 'it's a secret'");
    }
    // The server wraps each script in a transaction, and replays the batches that conflict.
    const script = 'SELECT n FROM counter; UPDATE counter SET n = n + 1';
    const batch = ['BEGIN CONCURRENT', ...script.split('; '), 'COMMIT'];
    const steps = batch.map((sql) => ({ stmt: statement(sql) }));
    const writers = cluster.addresses.flatMap((address) => [address, address, address]);
    await Promise.all(
      writers.flatMap((address) => [
        ask(`http://${address}/shop`, { body: script }),
        ask(`http://${address}/shop/v1/batch`, { body: { batch: { steps } } }),
      ]),
    );
    const live = await Subscriber.open(
      t,
      `http://${other.address}/shop/live`,
      'SELECT max(n) FROM counter',
    );
    await live.until(new RegExp(`:${2 * writers.length}\\b`));
    await database.exec('UPDATE counter SET n = n + 100');
    await live.until(new RegExp(`:${2 * writers.length + 100}\\b`));
    await ask(`http://${follower.address}/shop/dump`);
    await dqlited(['database', 'list', ...remote]);
    await dqlited(['explain', 'shop', scan, ...remote]);

    const calls = frontEnds.length * rounds;
    const found = await report();
    t.strictSame(callsOf(found), {
      'PRAGMA recursive_triggers /* ... */': 3,
      'SELECT note FROM orders WHERE id IN (?, ?)': calls,
      [scan]: calls,
      'UPDATE orders SET note = ? WHERE id = ?': calls,
      'INSERT INTO orders VALUES (?, ?, ?)': frontEnds.length,
      '/* statements that were rejected before they ran */': frontEnds.length,
      'BEGIN CONCURRENT': writers.length,
      'SELECT n FROM counter': 2 * writers.length,
      'UPDATE counter SET n = n + ?': 2 * writers.length + 1,
      COMMIT: writers.length,
      'SELECT max(n) FROM counter': await metricOf(other.address, 'dqlited_live_query_runs_total'),
    });
    const row = (start: string) => found.statements.find(({ sql }) => sql.startsWith(start));
    t.hasStrict(row('UPDATE orders'), { errors: 0, rowsChanged: calls, rowsReturned: 0 });
    t.hasStrict(row('INSERT'), { errors: frontEnds.length, rowsChanged: 0 });
    t.hasStrict(row(scan), { rowsReturned: calls, fullScanSteps: calls * (rowCount - 1) });
    t.ok((await metricOf(follower.address, 'dqlited_sql_threads')) > 0, 'the scans moved');
  });

  await t.test('the query without an index comes first, and no output has a value', async (t) => {
    const table = await dqlited(['statements', '--data-dir', other.directory]);
    const [header, first] = table.out.split('\n');
    t.match(header, /^TOTAL +CALLS +ERRORS +MEAN +P99 .* SCANS +DATABASE +STATEMENT$/);
    t.ok(first?.endsWith(`shop      ${scan}`), first);
    const { body } = await ask(`http://${leader.address}/api/statements`);
    t.strictSame(callsOf(JSON.parse(body)), callsOf(await report()));
    for (const output of [table.out, body]) t.notMatch(output, /secret|x'5ec4e7/);
  });

  await t.test('the list can be sorted and limited, and bad values are refused', async (t) => {
    const { count, statements } = await report('shop', '--sort', 'changed', '--limit', '1');
    t.strictSame(
      [count, statements.map(({ sql }) => sql)],
      [11, ['UPDATE orders SET note = ? WHERE id = ?']],
    );
    t.match(await dqlited(['statements', 'absent', ...remote]), { code: 1, err: /no database/ });
    t.match(await dqlited(['statements', 'absent', '--reset', ...remote]), {
      code: 1,
      err: /no database/,
    });
    for (const args of [['--sort', 'x'], ['--limit', '0'], ['--reset', '--limit', '1'], ['']]) {
      t.equal((await dqlited(['statements', ...args, ...remote])).code, 2, args.join(' '));
    }
    for (const query of ['sort=constructor', 'limit=-1', 'database=', 'database=%00']) {
      t.match(await ask(`http://${leader.address}/api/statements?${query}`), { status: 400 });
    }
  });

  await t.test('explain takes the text, and its index removes the scan', async (t) => {
    const explain = async (sql: string) => {
      const { code, out } = await dqlited(['explain', 'shop', sql, '--json', ...remote]);
      t.equal(code, 0, sql);
      return JSON.parse(out);
    };
    const lookUp = async () => {
      await dqlited(['statements', '--reset', ...remote]);
      await database.query('SELECT note FROM orders WHERE customer = 7').all();
      return (await report()).statements[0];
    };
    const before = await lookUp();
    await database.exec((await explain(before?.sql ?? '')).indexes[0].sql);
    t.strictSame([before?.fullScanSteps, (await lookUp())?.fullScanSteps], [rowCount - 1, 0]);
  });

  await t.test('a member that does not respond is named', async (t) => {
    await other.process.kill();
    const shown = await dqlited(['statements', ...remote]);
    t.match(shown, { code: 0, out: 'SELECT note', err: `${other.address} did not respond` });
    const reset = await dqlited(['statements', '--reset', ...remote]);
    t.match(reset, { code: 1, err: `${other.address} did not respond` });
    t.match(await report(), { count: 0, unanswered: [{ address: other.address }] });
  });
});

t.test('a tenant sees and resets only its own databases', async (t) => {
  const signer = new TokenSigner();
  const flags = signer.flagsWith(join(await temporaryDirectory(t), 'key.pem'));
  const cluster = await TestCluster.empty(t, [...flags, '--insecure']);
  const [first, second] = [await cluster.add(), await cluster.add()];
  const tenant = signer.token({ p: { rw: { ns: ['mine'] }, ro: { ns: ['shared'] } } });
  for (const name of ['mine', 'shared', 'theirs']) {
    const body = `CREATE TABLE ${name} (a)`;
    t.match(await ask(`http://${first.address}/${name}`, { body, token: signer.token() }), {
      status: 200,
    });
  }
  const asTenant = (...args: string[]) =>
    dqlited(['statements', ...args, '--servers', second.address, '--auth-token', tenant]);
  const namesIn = ({ out }: { out: string }): string[] =>
    (JSON.parse(out) as StatementReport).statements.map(({ database }) => database).sort();
  const all = () => dqlited(['statements', '--json', '--data-dir', second.directory]);
  await until(async () => namesIn(await all()).length === 3, 'the second server has joined');

  t.match(await ask(`http://${second.address}/api/statements`), { status: 401 });
  t.strictSame(namesIn(await asTenant('--json')), ['mine', 'shared']);
  t.equal(JSON.parse((await asTenant('--json', '--limit', '1')).out).count, 2);
  t.match(await asTenant('theirs'), { code: 1, out: /^$/, err: /may not see/ });
  t.match(await asTenant('theirs', '--reset'), { code: 1, err: /may not/ });
  t.match(await asTenant('shared', '--reset'), { code: 1, err: /may not reset/ });
  t.match(await asTenant('--reset'), { code: 0, err: /except for shared/ });
  t.strictSame(namesIn(await all()), ['shared', 'theirs']);
  t.match(await asTenant('--reset'), { code: 1, err: /may not reset/ }, 'nothing was reset');
});
