// Plan: long, both-nodes

import t from 'tap';
import { Acknowledgements, allWell } from '../../support/acknowledgements.ts';
import { execute, LibsqlStream, statement } from '../../support/libsql.ts';
import { numberSetting } from '../../support/settings.ts';
import { sharedCluster } from '../../support/shared-servers.ts';
import { suspend } from '../../support/suspend.ts';

t.setTimeout(240_000);

/** The writes of each client before the leader is killed, and again afterwards. */
const writes = numberSetting('HTTP_FAILOVER_WRITES', { short: 10, full: 10, nightly: 50 });

/** Inserts numbered rows over HTTP, one at a time. */
class HttpLoad extends Acknowledgements {
  readonly #insert: (value: number) => Promise<{ readonly code?: string }>;
  readonly #done: Promise<void>;
  #stopped = false;

  constructor(insert: (value: number) => Promise<{ readonly code?: string }>) {
    super();
    this.#insert = insert;
    this.#done = this.#work();
  }

  stop(): Promise<void> {
    this.#stopped = true;
    return this.#done;
  }

  async #work(): Promise<void> {
    for (let value = 0; !this.#stopped; value++) {
      const begunAt = performance.now();
      const { code } = await this.#insert(value);
      if (code === undefined)
        this.acknowledged.push({ value, begunAt, endedAt: performance.now() });
      else this.failed.push({ value, error: new Error(code) });
    }
  }
}

t.test('every server takes HTTP requests, also while the leader is lost', async (t) => {
  const cluster = await sharedCluster();
  const leader = await cluster.leader();
  const [follower] = cluster.nodes.filter((node) => node !== leader);
  const url = `http://${follower?.address}/app`;
  const app = new LibsqlStream(url);
  await app.execute('CREATE TABLE plain (value)');
  await app.execute('CREATE TABLE batched (value)');

  const url2 = `http://${cluster.nodes.find((node) => node !== follower)?.address}/app`;
  const elsewhere = new LibsqlStream(url2);
  await app.send(execute('BEGIN'), execute('INSERT INTO plain VALUES (-9)'));
  elsewhere.baton = app.baton;
  const counted = await elsewhere.execute('SELECT count(*) FROM plain');
  t.match(
    counted,
    { rows: [[{ value: '1' }]] },
    'another server passes on what belongs to a stream',
  );
  await elsewhere.send(execute('ROLLBACK'), { type: 'close' });
  app.baton = null;

  const plain = new HttpLoad(async (value) => {
    const stream = new LibsqlStream(url);
    const [result] = await stream.send(execute('INSERT INTO plain VALUES (?)', value), {
      type: 'close',
    });
    return result;
  });
  const batched = new HttpLoad(async (value) => {
    const ok = (step: number) => ({ type: 'ok', step });
    const steps = [
      { stmt: statement('BEGIN IMMEDIATE') },
      { stmt: statement('INSERT INTO batched VALUES (?)', value), condition: ok(0) },
      { stmt: statement('SELECT count(*) FROM batched'), condition: ok(1) },
      { stmt: statement('COMMIT'), condition: ok(2) },
    ];
    const stream = new LibsqlStream(url);
    const [response] = await stream.send({ type: 'batch', batch: { steps } }, { type: 'close' });
    return response.code === undefined
      ? (response.result.step_errors.find(Boolean) ?? {})
      : response;
  });

  await Promise.all([plain.more(writes), batched.more(writes)]);
  await app.send(execute('BEGIN'), execute('INSERT INTO plain VALUES (-1)'));
  const nested = new LibsqlStream(url);
  await nested.send(execute('SAVEPOINT outside'), execute('SAVEPOINT inside'));
  const killedAt = performance.now();
  const killed = leader.process.kill();
  // Of nested savepoints, only the outermost RELEASE commits. Releasing the inner one while the
  // leader dies must therefore never be reported as having an unknown outcome.
  const released = await nested.execute('RELEASE inside');
  t.not(released.code, 'OUTCOME_UNKNOWN');
  await killed;
  await Promise.all([plain.next(), batched.next()]);
  t.comment(
    `kill -9 to the next acknowledged write: ${Math.round(performance.now() - killedAt)} ms`,
  );

  t.match(await app.send(execute('INSERT INTO plain VALUES (-2)'), execute('COMMIT')), [
    { code: 'TRANSACTION_LOST' },
    { code: 'TRANSACTION_LOST' },
  ]);
  // The response must still carry a baton (the stream's continuation token). With a null baton, a
  // client would open a new stream, where its next statement would autocommit.
  t.not(app.baton, null);
  t.match(await app.execute('INSERT INTO plain VALUES (-3)'), { code: 'TRANSACTION_LOST' });
  t.match(await app.send({ type: 'get_autocommit' }), [{ is_autocommit: false }]);
  t.match(await app.send(execute('ROLLBACK'), execute('SELECT 1')), [
    { type: 'execute' },
    { type: 'execute' },
  ]);

  for (const sql of ['RELEASE inside', 'BEGIN READ ONLY', 'SELECT 1', 'RELEASE outside']) {
    t.match(await nested.execute(sql), { code: 'TRANSACTION_LOST' }, sql);
  }
  t.match(await nested.execute('SELECT 1'), { rows: [[{ value: '1' }]] });

  await Promise.all([plain.more(writes), batched.more(writes)]);
  await Promise.all([plain.stop(), batched.stop()]);
  for (const [table, load] of Object.entries({ plain, batched })) {
    const { rows } = await new LibsqlStream(url).execute(`SELECT value FROM ${table}`);
    const values = rows.map(([{ value }]: [{ value: string }]) => Number(value));
    t.strictSame(
      load.compare(values),
      allWell,
      `nothing acknowledged is lost or doubled: ${table}`,
    );
    const codes = load.failed.map(({ error }) => error.message);
    t.ok(codes.length <= 1, 'at most the write under way is in doubt');
    t.strictSame(
      codes.filter((code) => code !== 'OUTCOME_UNKNOWN'),
      [],
    );
  }
});

t.test('a follower does not wait for a leader that hangs', async (t) => {
  const cluster = await sharedCluster();
  const leader = await cluster.leader();
  const follower = cluster.nodes.find((node) => node !== leader);
  const url = `http://${follower?.address}/app`;
  await new LibsqlStream(url).execute('CREATE TABLE t (value)');
  const load = new HttpLoad((value) =>
    new LibsqlStream(url).execute('INSERT INTO t VALUES (?)', value),
  );
  await load.more(10);
  suspend(leader.process.processId);
  await load.next();
  await load.more(10);
  await load.stop();
  const { rows } = await new LibsqlStream(url).execute('SELECT value FROM t');
  t.strictSame(
    load.compare(rows.map(([{ value }]: [{ value: string }]) => Number(value))),
    allWell,
  );
  const codes = load.failed.map(({ error }) => error.message);
  t.ok(codes.length <= 1, 'at most the write that was at the leader is in doubt');
  t.strictSame(
    codes.filter((code) => code !== 'OUTCOME_UNKNOWN'),
    [],
  );
});
