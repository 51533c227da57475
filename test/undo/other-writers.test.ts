// Plan: long

import { spawnSync } from 'node:child_process';
import t from 'tap';
import { connect } from '../../src/client/database.ts';
import { maxNotedRanges } from '../../src/undo/recording/reuse-note.ts';
import { dqlited } from '../support/command-line.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { sampleOf } from '../support/settings.ts';
import { siteFor } from './site.ts';

t.setTimeout(600_000);

const site = await siteFor(t);
const { commits, from, servers, sql, undo } = site;
const proxy = await FaultyProxy.before(t, [site.daemon.address]);

const accounts = `CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 10), (2, 20)`;
const rowsOf = async (database, table = 't') =>
  (await sql(database, `SELECT * FROM ${table} ORDER BY 1, 2`)).replaceAll('\n', ' ');

/** Returns the range of the mistake's commits. */
async function mistaken(database, setup, mistake, later = 'SELECT 1') {
  await sql(database, setup);
  const made = await commits(database, mistake);
  await sql(database, later);
  return `${made[0].id}..${made.at(-1).id}`;
}

/** Runs an undo, and `action` just before the server receives the statement with this text. */
async function undoAround(atText, action, ...args) {
  proxy.arm({ atText, action });
  const result = await dqlited([
    'undo',
    ...args,
    ...from,
    '--servers',
    proxy.addresses[0],
    '--yes',
  ]);
  return { ...result, hasActed: proxy.arm(undefined) };
}

t.test('the rows of a range return as they were when they were deleted', async (t) => {
  const loop = `DELETE FROM t WHERE id = 1; UPDATE t SET v = 520; INSERT INTO t VALUES (3, 30);
    DELETE FROM t WHERE id = 2; DELETE FROM t WHERE id = 3`;
  const range = await mistaken('range', accounts, loop);
  t.match(await undo('range', range, '--yes', '--table', 't', '--kind', 'delete'), { code: 0 });
  t.equal(await rowsOf('range'), '1|10 2|520 3|30');
});

t.test('--kind update reverses a REPLACE as 0.5.0 did, and counts its row once', async (t) => {
  const replace = 'REPLACE INTO t VALUES (1, 0)';
  for (const [database, mistake, expected] of [
    ['replacing', `${replace}; REPLACE INTO t VALUES (2, 0)`, '1|10 2|20'],
    ['updating', `${replace}; UPDATE t SET v = 0 WHERE id = 2`, '1|10 2|20'],
  ]) {
    const range = await mistaken(database, accounts, mistake);
    t.match(await undo(database, range, '--yes', '--kind', 'update'), {
      code: 0,
      err: /t: restore (2 replaced rows|1 replaced row, revert 1 updated row)\n/,
    });
    t.equal(await rowsOf(database), expected);
  }
  const family = `${accounts}; CREATE TABLE c (t REFERENCES t)`;
  const id = await mistaken('adopting', family, replace, 'INSERT INTO c VALUES (1)');
  t.match(await undo('adopting', id, '--yes', '--kind', 'update'), {
    code: 1,
    err: /rows of c refer/,
  });
});

t.test('a row that looks untouched again is a later write, up to the last moment', async (t) => {
  const id = await mistaken('again', accounts, 'UPDATE t SET v = 0');
  const later =
    'DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 0); UPDATE t SET v = id - 1; UPDATE t SET v = 0';
  t.match(await undoAround('BEGIN EXCLUSIVE', () => sql('again', later), 'again', id), {
    code: 1,
    err: /id = 1\): the row has been deleted and created again since .*\n.*id = 2\): the row has changed/,
  });
  t.match(await undo('again', id, '--yes', '--skip-conflicts'), {
    err: /nothing was changed.* left 2 rows/,
  });
  t.equal(await rowsOf('again'), '1|0 2|0');
});

t.test('VACUUM changes no row of a table without a key', async (t) => {
  const setup =
    'CREATE TABLE t (at, v); INSERT INTO t VALUES (1, NULL), (1, NULL), (3, 3), (4, 4), (5, 5)';
  const mistake = 'BEGIN; DELETE FROM t WHERE at = 1; UPDATE t SET v = 0 WHERE at = 4; COMMIT';
  const id = await mistaken('vacuumed', setup, mistake);
  t.strictSame(await commits('vacuumed', 'VACUUM main'), []);
  await sql('vacuumed', 'INSERT INTO t VALUES (6, 6); DELETE FROM t WHERE at = 3');
  const result = await undoAround(
    'BEGIN EXCLUSIVE',
    () => sql('vacuumed', 'VACUUM main'),
    'vacuumed',
    id,
  );
  t.match(result, { code: 0, hasActed: true });
  t.equal(await rowsOf('vacuumed'), '1| 1| 4|4 5|5 6|6');
  t.match(
    await undo('vacuumed', id, '--yes', '--skip-conflicts'),
    { err: /t \(at = 1, v = NULL\): an identical row.*nothing was changed.* left 3 rows/s },
    'not twice',
  );
});

t.test('only transactions that destroy nothing share a commit', async (t) => {
  const destructive = {
    updated: 'UPDATE updated SET v = -v',
    deleted: 'DELETE FROM deleted WHERE id = 1',
    emptied: 'DELETE FROM emptied',
    replaced: 'REPLACE INTO replaced VALUES (3, 10)',
    upserted: 'INSERT INTO upserted VALUES (1, 1), (2, 2) ON CONFLICT DO UPDATE SET v = -v',
    wrapped: 'BEGIN; UPDATE wrapped SET v = -v; INSERT INTO wrapped VALUES (3, 3); COMMIT',
  };
  const setup = Object.keys(destructive).map(
    (name) =>
      `CREATE TABLE ${name} (id PRIMARY KEY, v UNIQUE) WITHOUT ROWID; INSERT INTO ${name} VALUES (1, 10), (2, 20)`,
  );
  // Without SQL threads, no statement gets its own commit merely because it was slow.
  const busy = await siteFor(t, ['--sql-threads', '0']);
  await busy.sql(
    'app',
    ...setup,
    `CREATE TABLE users (id INTEGER PRIMARY KEY, plan, credit);
    INSERT INTO users SELECT value, 'pro', 0 FROM generate_series(1, 200)`,
  );
  const queue = Array.from(
    { length: 200 },
    (_, at) => `UPDATE users SET credit = 1 WHERE id = ${at + 1}`,
  );
  for (const [at, text] of [
    ...Object.values(destructive),
    "UPDATE users SET plan = 'free'",
  ].entries()) {
    queue.splice(40 + 20 * at, 0, text);
  }
  const write = async () => {
    const client = await connect({
      servers: [busy.daemon.address],
      database: 'app',
      connections: 1,
    });
    while (queue.length > 0) await client.exec(queue.shift());
    client.close();
  };
  const listed = await busy.history(
    'app',
    ...(await busy.period(() => Promise.all(Array.from({ length: 16 }, write)))),
  );
  t.equal(
    listed.reduce((sum, { transactions }) => sum + transactions, 0),
    207,
  );
  for (const name of Object.keys(destructive)) {
    t.equal(listed.find(({ tables }) => name in tables).transactions, 1, name);
  }
  const totals = "SELECT sum(credit), sum(plan = 'pro') FROM users";
  t.match(await busy.undo('app', listed.find(({ rows }) => rows === 200).id, '--yes'), { code: 0 });
  t.equal(await busy.sql('app', totals), '200|200');

  const { id, time, transactions } = listed.find((commit) => commit.transactions > 1);
  const { out } = await dqlited(['history', 'app', ...busy.from, '--since', time, '--until', time]);
  t.match(out, `updated  (${transactions} transactions)\n`);
  t.match(await busy.undo('app', id, '--yes'), {
    code: 1,
    err: /holds \d+ transactions.*--all-transactions/,
  });
  t.match(await busy.undo('app', id, '--yes', '--all-transactions'), { code: 0 });
  t.equal(await busy.sql('app', totals), `${200 - transactions}|200`);
});

t.test('skipping loses no moved row, and refuses if it may double one', async (t) => {
  const setup = `${accounts}; CREATE TABLE old (id INTEGER PRIMARY KEY, v)`;
  const move = (values) => `INSERT INTO old SELECT ${values} FROM t; DELETE FROM t`;
  const reuse = 'INSERT INTO t VALUES (1, 99)';
  const cases = [
    [move('*'), reuse, '1|99 2|20', '1|10', 2],
    [move('id + 5, v'), reuse, '1|99 2|20', '6|10', 2],
    [move('id, -v'), reuse, '1|99 2|20', '1|-10 2|-20', 3, true],
    [move('id, -v'), 'UPDATE old SET v = 11 WHERE id = 1', '1|10 2|20', '1|11', 1, true],
    ['UPDATE t SET id = id + 10, v = 0', reuse, '1|99 2|20 11|0 12|0', '', 3, true],
    [move('*'), 'UPDATE old SET v = 11 WHERE id = 1', '2|20', '1|11', 2],
    ['UPDATE t SET id = id + 10', reuse, '1|99 2|20 11|10', '', 2],
    ['UPDATE t SET id = id - 1', 'INSERT INTO t VALUES (2, 99)', '0|10 1|20 2|99', '', 3],
    ['UPDATE OR REPLACE t SET id = 2, v = 11 WHERE id = 1', reuse, '1|99 2|11', '', 2],
  ];
  for (const [at, [mistake, later, rows, old, left, warns = false]] of sampleOf(
    'MOVES',
    [...cases.entries()],
    1,
  )) {
    const name = `moved${at}`;
    const id = await mistaken(name, setup, `BEGIN; ${mistake}; COMMIT`, later);
    const err = new RegExp(`(for|left) ${left} row`);
    const flags = ['--yes', '--skip-conflicts'];
    if (warns) {
      for (const how of ['--strict', '--sql'])
        t.match(await undo(name, id, ...flags, how), { code: 1, err: /exist twice.*--no-strict/s });
      flags.push('--no-strict');
    }
    const result = await undo(name, id, ...flags);
    t.match(result, { code: 0, err }, mistake);
    t.equal(/warning: .*exist twice/.test(result.err), warns);
    t.strictSame([await rowsOf(name), await rowsOf(name, 'old')], [rows, old]);
  }
});

t.test('no child goes to another parent, whatever foreign-keys is set to', async (t) => {
  const setup = `${accounts}; CREATE TABLE c (id INTEGER PRIMARY KEY, parent REFERENCES t); INSERT INTO c VALUES (1, 1), (2, 2)`;
  for (const mode of sampleOf('KEY_MODES', ['off', 'on'], 1)) {
    for (const [at, mistake] of ['DELETE FROM c; DELETE FROM t', 'DELETE FROM c'].entries()) {
      const name = `family_${mode}${at}`;
      const id = await mistaken(
        name,
        setup,
        mistake,
        'DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 99)',
      );
      t.match(await dqlited(['database', 'set', name, 'foreign-keys', mode, ...servers]), {
        code: 0,
      });
      t.match(await undo(name, id, '--yes', '--skip-conflicts'), {
        code: 0,
        err: /skipped: c \(id = 1\)/,
      });
      t.strictSame([await rowsOf(name), await rowsOf(name, 'c')], ['1|99 2|20', '2|2']);
    }
  }
});

t.test('a script knows the conflicts that only the history shows', async (t) => {
  const id = await mistaken(
    'script',
    accounts,
    'UPDATE t SET v = 0',
    'DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 0)',
  );
  const { out } = await undo('script', id, '--sql', '--skip-conflicts');
  const copy = await site.dump('script');
  const run = (input) => [
    spawnSync('sqlite3', [copy], { input }).status,
    sqlite(copy, 'SELECT v FROM t'),
  ];
  t.strictSame(run(out.replace('INSERT OR IGNORE INTO temp', 'BROKEN')), [1, '0\n0\n']);
  t.strictSame(run(out), [0, '0\n20\n']);
});

t.test('other clients write while the rows are uploaded', async (t) => {
  const setup = `CREATE TABLE log (a); CREATE TABLE t (id INTEGER PRIMARY KEY, v);
    INSERT INTO t SELECT value, iif(value = 900, 'halfway', zeroblob(iif(value % 950 = 1, 1200000, 500))) FROM generate_series(1, 1000)`;
  for (const mode of ['serial', 'concurrent']) {
    const id = await mistaken(mode, setup, 'DELETE FROM t');
    if (mode === 'concurrent')
      await dqlited(['database', 'set', mode, 'transactions', mode, ...servers]);
    for (const [at, flags] of [[], ['--table', 't', '--copy-to', 'copy']].entries()) {
      const write = () =>
        site.steps(mode, [`INSERT INTO log VALUES (1); CREATE TABLE other${at} (a)`]);
      t.match(await undoAround('halfway', write, mode, id, ...flags), { code: 0, hasActed: true });
    }
    t.equal(
      await sql(mode, ...['log', 't', 'copy'].map((name) => `SELECT count(*) FROM ${name}`)),
      '2\n1000\n1000',
    );
  }
});

t.test('the upload continues while another client holds the write lock', async (t) => {
  const setup = `CREATE TABLE t (id INTEGER PRIMARY KEY, v);
    INSERT INTO t SELECT value, zeroblob(500) FROM generate_series(1, 500)`;
  const id = await mistaken('held', setup, 'DELETE FROM t');
  const other = await connect({ servers: [site.daemon.address], database: 'held', connections: 1 });
  t.teardown(() => other.close());
  const hold = async () => {
    await other.exec('BEGIN IMMEDIATE');
    await other.exec('INSERT INTO t VALUES (0, 0)');
    proxy.arm({ atText: 'BEGIN EXCLUSIVE', action: () => other.exec('COMMIT') });
  };
  t.match(await undoAround('SAVEPOINT', hold, 'held', id), { code: 0, hasActed: true });
  t.equal(await sql('held', 'SELECT count(*) FROM t'), '501');
});

t.test('a row with a new key is not mistaken for a child with the same values', async (t) => {
  const setup = `${accounts}; CREATE TABLE c (id INTEGER PRIMARY KEY, t REFERENCES t ON UPDATE CASCADE, v);
    INSERT INTO c SELECT id, id, v FROM t`;
  const later = 'INSERT INTO c VALUES (3, 102, 0)';
  const id = await mistaken('rekeyed', setup, 'UPDATE t SET id = id + 100', later);
  t.match(await undo('rekeyed', id, '--yes', '--skip-conflicts'), { code: 0 });
  t.equal(await rowsOf('rekeyed'), '1|10 102|20');
  t.equal(await rowsOf('rekeyed', 'c'), '1|1|10 2|102|20 3|102|0');
});

t.test('a later child does not pass to the row that had the id of its parent', async (t) => {
  const setup = `${accounts}; CREATE TABLE c (id INTEGER PRIMARY KEY, t REFERENCES t)`;
  const reseed = 'DELETE FROM t; INSERT INTO t VALUES (1, 98), (2, 99)';
  const range = await mistaken('reseeded', setup, reseed, 'INSERT INTO c VALUES (7, 2)');
  t.match(await undo('reseeded', range, '--yes'), { code: 1, err: /id = 2\): later rows of c/ });
  t.match(await undo('reseeded', range, '--yes', '--skip-conflicts'), { code: 0 });
  t.equal(await rowsOf('reseeded'), '1|10 2|99');
});

t.test('a row that one transaction recreates is a later write, and no other row is', async (t) => {
  const shapes = [
    '(id INTEGER PRIMARY KEY, v, w)',
    '(id INT, v, w)',
    '(id TEXT PRIMARY KEY, v, w)',
    "(g AS (1), v, k DEFAULT 'é', id REAL, w, PRIMARY KEY (id, k, id)) WITHOUT ROWID",
  ];
  const insert = 'INTO @ (id, v, w) VALUES';
  // Each recreates row 3, which has the highest rowid.
  const writes = [
    `DELETE FROM @ WHERE id = 3; INSERT ${insert} (3, 0, 'eve'), (4, 0, 0); UPDATE @ SET w = 1 WHERE id = 1`,
    `DELETE FROM @ WHERE id = 3; INSERT ${insert} (3, 0, 0)`,
    `REPLACE ${insert} (3, 0, 'eve')`,
    `REPLACE ${insert} (3, 0, 0)`,
    `INSERT ${insert} (4, 0, 0); UPDATE OR REPLACE @ SET id = 3 WHERE id = 4`,
  ];
  const cases = shapes.flatMap((shape, s) =>
    writes
      .slice(0, shape.includes('KEY') ? undefined : 2)
      .map((write, w) => ({ name: `é${s}${w}`, shape, write })),
  );
  const each = (make) => cases.map((one) => make(one).replaceAll('@', one.name)).join(';');
  for (const begin of sampleOf('BEGINS', ['BEGIN', 'BEGIN CONCURRENT'], 1)) {
    const name = begin.replace(' ', '_');
    const id = await mistaken(
      name,
      each(
        ({ shape }) => `CREATE TABLE @ ${shape}; INSERT ${insert} (1, 7, 0), (2, 7, 0), (3, 7, 0)`,
      ),
      `BEGIN; ${each(() => 'UPDATE @ SET v = 0')}; COMMIT`,
      each(({ write }) => `${begin}; ${write}; COMMIT`),
    );
    t.match(await undo(name, id, '--yes'), { code: 1, err: `conflict with ${cases.length} rows` });
    t.match(await undo(name, id, '--yes', '--skip-conflicts'), { code: 0 });
    t.strictSame(
      (
        await sql(
          name,
          each(() => "SELECT '@', group_concat(v ORDER BY id) FROM @ WHERE id < 4"),
        )
      ).split('\n'),
      cases.map(({ name }) => `${name}|7,7,0`),
    );
  }
});

t.test('a table that one transaction empties and refills holds later writes', async (t) => {
  const refill = 'INSERT INTO t VALUES (1, 0), (2, 0)';
  const writes = [
    `DELETE FROM t; ${refill}`,
    `DROP TABLE t; CREATE TABLE t (id INTEGER PRIMARY KEY, v); ${refill}`,
    // This one runs on an SQL thread, spans several log entries, and has too many ids to list.
    `DELETE FROM t; ${refill}; INSERT INTO t SELECT 2 * value, zeroblob(400) FROM generate_series(2, ${maxNotedRanges + 9})`,
  ];
  for (const [at, write] of sampleOf('REFILLS', [...writes.entries()], 1)) {
    const id = await mistaken(
      `refilled${at}`,
      accounts,
      'UPDATE t SET v = 0',
      `BEGIN; ${write}; COMMIT`,
    );
    t.match(
      await undo(`refilled${at}`, id, '--yes'),
      { code: 1, err: /conflict with 2 rows/ },
      write,
    );
  }
});

t.test(
  'an id that passes to another row within one transaction takes no children along',
  async (t) => {
    const setup = `${accounts}; CREATE TABLE c (id INTEGER PRIMARY KEY, t REFERENCES t)`;
    const child = 'INSERT INTO c VALUES (7, 1)';
    const swap = 'BEGIN; DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 99); COMMIT';
    const replace = 'REPLACE INTO t VALUES (1, 11)';
    const cases = [
      ['', swap, child, { code: 1, err: /later rows of c/ }],
      ['', 'UPDATE t SET id = id - 1', child, { code: 1, err: /later rows of c/ }],
      [child, 'DELETE FROM c', swap, { code: 1, err: /parent row in t has been reused/ }],
      ['', replace, child, { code: 1, err: /later rows of c/ }],
      ['', 'REPLACE INTO t VALUES (1, 10), (2, 21)', child, { code: 0 }],
      [
        '',
        replace,
        'CREATE TABLE d (t REFERENCES t); INSERT INTO d VALUES (1)',
        { code: 1, err: /rows of d/ },
      ],
      [child, 'DELETE FROM c', replace, { code: 1, err: /parent row in t has been reused/ }],
      [
        child,
        'DELETE FROM c',
        'REPLACE INTO t VALUES (1, 10)',
        { code: 1, err: /reused \(commit \d+\)/ },
      ],
    ];
    for (const [at, [earlier, mistake, later, result]] of sampleOf(
      'PASSED_IDS',
      [...cases.entries()],
      3,
    )) {
      const id = await mistaken(`passed${at}`, `${setup}; ${earlier}`, mistake, later);
      t.match(await undo(`passed${at}`, id, '--yes'), result, `${mistake}, then ${later}`);
    }
    t.match(await commits('passed1', `DELETE FROM c; ${swap}`), [
      {},
      { tables: { t: { inserted: 1, updated: 0, deleted: 1 } } },
    ]);
  },
);

t.test('an undo brings back the very row that it restores or updates', async (t) => {
  const setup = `CREATE TABLE t (id INTEGER PRIMARY KEY, v UNIQUE, w); INSERT INTO t VALUES (1, 10, 0);
    CREATE TABLE c (id INTEGER PRIMARY KEY, t REFERENCES t); INSERT INTO c VALUES (7, 1)`;
  await sql('stack', setup);
  const mistakes =
    'DELETE FROM c; UPDATE t SET w = 1; UPDATE t SET v = 11; REPLACE INTO t VALUES (1, 99, 1)';
  const made = await commits('stack', ...mistakes.split(';'));
  const period = await site.period(async () => {
    for (const { id } of made.reverse()) t.match(await undo('stack', id, '--yes'), { code: 0 });
  });
  t.strictSame([await rowsOf('stack'), await rowsOf('stack', 'c')], ['1|10|0', '7|1']);
  t.match(await site.history('stack', ...period), [
    { tables: { t: { inserted: 1, updated: 0, deleted: 1 } } },
    { tables: { t: { inserted: 0, updated: 1, deleted: 0 } } },
  ]);
});

t.test('--kind reverses no half of a REPLACE alone', async (t) => {
  const mistake =
    'INSERT INTO t VALUES (3, 30); REPLACE INTO t VALUES (1, 11); DELETE FROM t WHERE id = 2';
  const range = await mistaken('halves', accounts, mistake);
  for (const kind of ['insert', 'delete']) {
    t.match(await undo('halves', range, '--yes', '--kind', kind, '--skip-conflicts'), {
      code: 0,
      err: /skipped: t \(id = 1\)/,
    });
  }
  t.equal(await rowsOf('halves'), '1|11 2|20');
});

t.test('a moved row is not doubled if another table has the same values', async (t) => {
  const setup = `${accounts}; CREATE TABLE u (id INTEGER PRIMARY KEY, v)`;
  const mistake = 'BEGIN; INSERT INTO u SELECT * FROM t; UPDATE t SET id = id + 10; COMMIT';
  const id = await mistaken('twins', setup, mistake, 'UPDATE t SET v = 11 WHERE id = 11');
  t.match(await undo('twins', id, '--yes', '--skip-conflicts'), { code: 0 });
  t.equal(await rowsOf('twins'), '2|20 11|11');
});

t.test('a chain of shifted ids is skipped at once', async (t) => {
  const setup = `${accounts}; INSERT INTO t SELECT value, -value FROM generate_series(3, 400); CREATE UNIQUE INDEX v ON t (v);
    CREATE TABLE c (id INTEGER PRIMARY KEY, t REFERENCES t ON UPDATE CASCADE); INSERT INTO c SELECT id, id FROM t`;
  const id = await mistaken('chain', setup, 'UPDATE t SET id = id - 1');
  await sql('chain', 'INSERT INTO c VALUES (0, 200)');
  let attempts = 0;
  const atText = 'BEGIN EXCLUSIVE';
  const action = async () => {
    attempts++;
    proxy.arm({ atText: 'ROLLBACK', action: async () => proxy.arm({ atText, action }) });
  };
  t.match(await undoAround(atText, action, 'chain', id, '--skip-conflicts'), {
    err: /left 801 rows/,
  });
  t.ok(attempts > 1 && attempts < 5, `${attempts} attempts`);
});

t.test('a REPLACE that is rolled back recreates no row', async (t) => {
  await sql(
    'reverted',
    'CREATE TABLE t (id INTEGER PRIMARY KEY, v CHECK (v)); INSERT INTO t SELECT value, 1 FROM generate_series(1, 5)',
  );
  const client = await connect({
    servers: [site.daemon.address],
    database: 'reverted',
    connections: 1,
  });
  t.teardown(() => client.close());
  const replace = (id) => `REPLACE INTO t VALUES (${id}, 1)`;
  const period = await site.period(async () => {
    await client.exec('BEGIN');
    await client.exec(`SAVEPOINT a; ${replace(1)}; ROLLBACK TO a; ${replace(2)}`);
    await t.rejects(client.exec(`${replace(3)}, (4, 0)`), /CHECK/);
    await client.exec(`SAVEPOINT a; ${replace(5)}; ROLLBACK TO a; UPDATE t SET v = 2; COMMIT`);
  });
  t.match(await site.history('reverted', ...period), [
    { tables: { t: { inserted: 1, updated: 4, deleted: 1 } } },
  ]);
});

t.test('history counts the recreated rows of a large table, even unchanged ones', async (t) => {
  for (const [at, shape] of ['', 'WITHOUT ROWID'].entries()) {
    const count = maxNotedRanges + 9;
    await sql(
      `large${at}`,
      `CREATE TABLE t (id INTEGER PRIMARY KEY, v) ${shape}; INSERT INTO t SELECT value, 5 FROM generate_series(1, ${2 * count})`,
    );
    const listed = await commits(
      `large${at}`,
      'REPLACE INTO t SELECT * FROM t WHERE id % 1000 = 0; REPLACE INTO t SELECT id, 6 FROM t WHERE id % 2',
    );
    t.strictSame(
      listed.map(({ tables }) => tables.t),
      [20, count].map((rows) => ({ inserted: rows, updated: 0, deleted: rows })),
    );
  }
});

t.test('a refusal that a reader can foresee needs no write lock', async (t) => {
  const setup = `${accounts}; INSERT INTO t SELECT value, 1 FROM generate_series(3, 5000)`;
  const cases = [
    ['UPDATE t SET v = 0', 'DELETE FROM t WHERE id = 1', /deleted since/],
    ['DELETE FROM t', 'INSERT INTO t VALUES (1, 0)', /id has been reused/],
  ];
  for (const [at, [mistake, later, err]] of cases.entries()) {
    const database = `foreseen${at}`;
    const id = await mistaken(database, setup, mistake, later);
    const other = await connect({ servers: [site.daemon.address], database, connections: 1 });
    t.teardown(() => other.close());
    const hold = () => other.exec('BEGIN EXCLUSIVE');
    t.match(await undoAround('dqlited_preview', hold, database, id), {
      code: 1,
      err,
      hasActed: true,
    });
    await t.resolves(other.exec('COMMIT'));
  }
});

t.test('a child is skipped with a true reason if two deleted parents had its key', async (t) => {
  const setup = `${accounts}; CREATE TABLE c (id INTEGER PRIMARY KEY, t REFERENCES t ON DELETE CASCADE)`;
  const remove = 'DELETE FROM t WHERE id = 2';
  const range = await mistaken(
    'twice',
    setup,
    `${remove}; INSERT INTO t VALUES (2, 99); INSERT INTO c VALUES (7, 2); ${remove}`,
  );
  t.match(await undo('twice', range, '--yes', '--kind', 'delete', '--skip-conflicts'), {
    code: 0,
    err: /c \(id = 7\): its parent row in t is in doubt/,
  });
});
