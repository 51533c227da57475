// Plan: long

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { daemonFor, program, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';

const daemon = await daemonFor(t, ['--no-double-quoted-strings']);
const dqlited = (command, ...args) =>
  promisify(execFile)(...outside(program, [command, '--servers', daemon.address, ...args]));

async function sql(database, body, { address } = daemon) {
  return (await fetch(`http://${address}/${database}`, { method: 'POST', body })).json();
}

t.test(
  '--no-double-quoted-strings makes a misspelt column an error, on every thread',
  async (t) => {
    await sql('quotes', 'CREATE TABLE t (a)');
    const long = 'SELECT count(*) FROM generate_series(1, 1000000)';
    for (const text of [
      'SELECT "b" FROM t',
      `BEGIN; ${long}; SELECT "b" FROM t`,
      'CREATE INDEX i ON t ("b")',
    ]) {
      t.match(await sql('quotes', text), { message: /no such column: "?b/ }, text);
    }
  },
);

t.test('the added functions end with their statement', async (t) => {
  const impatient = await daemonFor(t, ['--statement-timeout', '300']);
  for (const endless of [
    'SELECT count(*) FROM generate_series(1, 9223372036854775807)',
    // Random text defeats the matcher's cache of states, so this single call would take minutes.
    "SELECT hex(randomblob(5000000)) REGEXP '[0-7].{900}.{900}.{900}.{900}x'",
  ]) {
    t.match(await sql('stop', endless, impatient), { message: /--statement-timeout/ });
  }
  t.strictSame(await sql('stop', 'SELECT 1 AS one', impatient), [{ one: 1 }]);
});

t.test(
  'dump names the functions that plain SQLite lacks, and import takes the file back',
  async (t) => {
    await sql(
      'movies',
      `CREATE TABLE movies (title CHECK (title REGEXP '^\\w'), v F32_BLOB(2));
    CREATE INDEX near ON movies (libsql_vector_idx(v)); INSERT INTO movies VALUES ('Heat', vector32('[1,0]'))`,
    );
    await sql('plain', 'CREATE TABLE t (vector)');
    const file = join(await temporaryDirectory(t), 'copy.db');
    t.notMatch((await dqlited('dump', 'plain', file)).stderr, /lacks/);
    const { stderr } = await dqlited('dump', 'movies', file);
    t.match(stderr, /the function libsql_vector_idx \(for movies\).*plain SQLite lacks/);
    t.match(stderr, /the function regexp/i);
    await dqlited('import', 'again', file);
    t.strictSame(await sql('again', "SELECT id FROM vector_top_k('near', '[1,1]', 1)"), [
      { id: 1 },
    ]);
    t.strictSame(await sql('again', 'PRAGMA integrity_check'), [{ integrity_check: 'ok' }]);
  },
);
