import t from 'tap';
import { isOn, pragmaTable } from '../../src/base/sql-pragmas.ts';
import { emulatedPragmas } from '../../src/sql/emulated-pragmas.ts';
import { Harness } from './harness.ts';

t.test(
  'the table describes exactly the pragmas that SQLite has or the server emulates',
  async (t) => {
    const names = new Set(Object.keys(emulatedPragmas));
    for (const otherEngine of [false, true]) {
      const client = await new Harness({ moving: 'all', otherEngine }).open();
      const listed = await client.query('SELECT name FROM pragma_pragma_list ORDER BY name');
      for (const name of listed.split(' ')) names.add(name);
    }
    t.same(Object.keys(pragmaTable).join('\n'), [...names].sort().join('\n'));
  },
);

t.test('a transaction changes the effect of only those pragmas that the table marks', async (t) => {
  const harness = new Harness();
  for (const [name, { changes, setBefore }] of Object.entries(pragmaTable)) {
    if (changes === 'nothing') continue;
    const effects = [];
    for (const wraps of [false, true]) {
      const client = await harness.open(`${name}-${wraps}`);
      const value = (await client.query(`PRAGMA ${name}`)) === '1' ? 0 : 1;
      if (wraps) await client.exec('BEGIN IMMEDIATE');
      const response = await client.query(`PRAGMA ${name} = ${value}`);
      effects.push(`${response}, ${await client.query(`PRAGMA ${name}`)}`);
    }
    t.equal(
      effects[0] !== effects[1],
      setBefore === 'transaction',
      `${name}: ${effects.join(' / ')}`,
    );
  }
});

t.test('Boolean arguments are interpreted as in SQLite', async (t) => {
  const client = await new Harness().open();
  for (const argument of 'ON yes True off no 0 1 2 +1 -1 256 0x10 0.5 1.5 full other'.split(' ')) {
    await client.exec(`PRAGMA foreign_keys = ${argument}`);
    t.equal(isOn(argument), (await client.query('PRAGMA foreign_keys')) === '1', argument);
  }
});

for (const moving of ['none', 'all']) {
  t.test(`busy_timeout lengthens the wait of its own connection: ${moving}`, async (t) => {
    const harness = new Harness({
      moving,
      limits: { idleTransactionTimeoutMs: 0, statementTimeoutMs: 1000 },
    });
    const holder = await harness.open();
    await holder.exec('CREATE TABLE t (v); BEGIN IMMEDIATE');
    const insert = 'INSERT INTO t VALUES (1)';
    for (const [sql, waitMs] of [
      [`PRAGMA busy_timeout = 20000; ${insert}`, 20_000],
      [`BEGIN; SELECT * FROM t; PRAGMA busy_timeout = 9000; ${insert}`, 9000],
      [`PRAGMA busy_timeout = 9000; BEGIN CONCURRENT; ${insert}; COMMIT`, 9000],
      [`PRAGMA busy_timeout = 10; ${insert}`, 5000],
      [insert, 5000],
    ]) {
      const client = await harness.open();
      await client.exec(sql);
      await harness.advance(waitMs - 1);
      t.equal(await client.next(), undefined, sql);
      await harness.advance(1);
      t.match(await client.next(), { message: 'database is locked' }, sql);
    }
  });
}
