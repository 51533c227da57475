// Plan: long

import t from 'tap';
import { sqlCommand } from '../../cli/sql-command.ts';
import { dqlited } from '../../support/command-line.ts';
import { databaseFor } from '../../support/database.ts';
import { sampleOf } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';

t.setTimeout(600_000);

const cluster = await TestCluster.of(t, 3);
const servers = cluster.addresses.join(',');
const sql = (args, input) => sqlCommand(servers, args, input);
const responseTo = async (database, query) =>
  (await sql([database, '.mode list', query])).out.trim();

async function changeLeader() {
  const before = await cluster.leader();
  while ((await cluster.leader()) === before) await dqlited(['cluster', 'transfer', '-s', servers]);
}

const family = `CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (p REFERENCES p ON DELETE CASCADE);
  INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1), (2);`;
const rebuild = `BEGIN; CREATE TABLE np (id INTEGER PRIMARY KEY, x); INSERT INTO np SELECT id, 0 FROM p; DROP TABLE p;
  ALTER TABLE np RENAME TO p; COMMIT;`;

/**
 * Each case has the SQL to run before and after the leader change, the expected error, and the
 * final rows of `c`.
 */
const cases = {
  'a setting holds on the next leader': ['PRAGMA foreign_keys=OFF;', rebuild, undefined, '1,2'],
  'a statement does not miss its temporary table': [
    'CREATE TEMP TABLE c (p);',
    'DELETE FROM c;',
    /temporary tables/,
    '1,2',
  ],
  'a statement does not miss its transaction': [
    'BEGIN; DELETE FROM c WHERE p = 1;',
    'DELETE FROM c WHERE p = 2;',
    /rolled back/,
    '1,2',
  ],
  'a statement does not miss its last rowid': [
    'INSERT INTO p VALUES (3);',
    'INSERT INTO c VALUES (nullif(last_insert_rowid(), 0));',
    /last_insert_rowid\(\).*not executed/,
    '1,2',
  ],
  'a new rowid counts': [
    'INSERT INTO p VALUES (3);',
    'INSERT INTO p VALUES (4); INSERT INTO c VALUES (last_insert_rowid());',
    undefined,
    '1,2,4',
  ],
  'the last value of a setting holds': [
    'PRAGMA foreign_keys=OFF; PRAGMA foreign_keys=ON;',
    'DELETE FROM p WHERE id = 1;',
    undefined,
    '2',
  ],
  'a setting that SQLite has ignored stays ignored': [
    'BEGIN; PRAGMA foreign_keys=OFF; COMMIT;',
    'DELETE FROM p WHERE id = 1;',
    undefined,
    '2',
  ],
};

const chosen = sampleOf('SESSION_CASES', Object.entries(cases), 4);
let count = 0;
for (const [name, [before, after, error, rows]] of chosen) {
  await t.test(name, async (t) => {
    const [ofScript, ofClient] = [`script${++count}`, `client${count}`];
    await sql([ofScript, family]);
    await sql([ofClient, family]);
    const client = await databaseFor(t, cluster.addresses, ofClient, { connections: 1 });
    await client.exec(before);
    async function* script() {
      yield `${before}\n`;
      await changeLeader();
      yield after;
    }
    t.match(
      await sql([ofScript], script()),
      error ? { code: 1, err: error } : { code: 0, err: /^$/ },
    );
    // The client learns of the leader change only when its first statement fails. Send the
    // statements separately, because a multi-statement string that failed in that way would have an
    // unknown outcome.
    const ran = (async () => {
      for (const statement of after.split(/(?<=;)/)) await client.exec(statement);
    })();
    await (error ? t.rejects(ran, { message: error, retryable: false }) : t.resolves(ran));
    for (const database of [ofScript, ofClient]) {
      t.equal(
        await responseTo(database, 'SELECT group_concat(ifnull(p, 0)) FROM c'),
        rows,
        database,
      );
    }
  });
}

await t.test('a transaction whose function hides the loss of the leader runs again', async (t) => {
  const database = await databaseFor(t, cluster.addresses, 'hidden');
  await database.exec('CREATE TABLE t (a)');
  let runs = 0;
  await database.transaction(async (tx) => {
    await tx.exec('INSERT INTO t VALUES (1)');
    if (++runs === 1) await changeLeader();
    for (const a of [2, 3]) await tx.exec('INSERT INTO t VALUES (?)', [a]).catch(() => {});
  });
  t.equal(runs, 2);
  t.equal(await responseTo('hidden', 'SELECT group_concat(a) FROM t'), '1,2,3');
});
