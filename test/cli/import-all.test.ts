// Plan: long, shared-servers

import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { LeaderAccess } from '../../src/admin/leader-access.ts';
import { loadFile } from '../../src/admin/load.ts';
import { databaseOfFile, fileNameOf } from '../../src/admin/offline/whole-file.ts';
import { errorTable } from '../../src/base/errors.ts';
import { DryRunRoom } from '../../src/cli/dry-run-room.ts';
import type { Terminal } from '../../src/cli/output/terminal.ts';
import { nameOfText } from '../../src/protocol/kinds.ts';
import { connectTo } from '../../src/runtime/native/endpoints.ts';
import { freeSpaceOf } from '../../src/storage/disk/free-space.ts';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, program, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { sharedCluster, sharedDaemon } from '../support/shared-servers.ts';
import { TokenSigner } from '../support/tokens.ts';
import { until } from '../support/until.ts';

t.setTimeout(300_000);

const table = 'CREATE TABLE t (v); INSERT INTO t VALUES (random())';

async function namesOn(servers: string): Promise<string[]> {
  const { out } = await dqlited(['database', 'list', '--json', '-s', servers]);
  return JSON.parse(out).map(({ name }: { name: string }) => name);
}

t.test('the name of a dumped file leads back to its database', async (t) => {
  for (const name of ['app', 'a.b', '.a/b\\c', '100%', '%2F', 'é', 'x%-0123456789abcdef']) {
    for (const withHash of [false, true])
      t.equal(databaseOfFile(fileNameOf(nameOfText(name), withHash)), name);
  }
  t.equal(databaseOfFile('a%20b.db'), 'a%20b', 'a name that no dump has');
  t.equal(databaseOfFile(fileNameOf('x'.repeat(300))), undefined);
});

t.test('a printed repair runs on its own databases alone, whatever their names', async (t) => {
  const { address } = await sharedDaemon();
  const directory = await temporaryDirectory(t);
  const zips = { "it's $(a)": '10115', '-b': '20095', code: '01067' };
  for (const [name, zip] of Object.entries(zips)) {
    sqlite(
      join(directory, `${name}.db`),
      `CREATE TABLE t (zip text DEFAULT '\nSQL\nexit 3\n'); INSERT INTO t VALUES ('${zip}');
      PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = replace(sql, 'text', 'integer')`,
    );
  }
  const { err } = await builtDqlited(['import', '-s', address, '--all', directory]);
  const loops = err.match(/^for .*?^done$/gms) ?? [];
  t.equal(loops.length, 1);
  t.match(err, /has no repair.*\n {2}SELECT .*\n {2}in code\n/);
  const script = `dqlited() { ${program} "$@"; }\n${loops.join('\n')}`;
  execFileSync('sh', ['-ec', script, 'sh', '-s', address]);
  const each = ['sql', '-s', address, '--each', '*', 'SELECT quote(zip) FROM t'];
  t.match(await dqlited(each), { out: /^-b +20095\ncode +'01067'\nit's \$\(a\) +10115$/m });
});

t.test('a directory is imported past a failure, and a second run keeps changes', async (t) => {
  const { address } = await sharedDaemon();
  const directory = await temporaryDirectory(t);
  const run = (...flags: string[]) =>
    builtDqlited(['import', '-s', address, '--all', directory, '--prefix', 'p-', ...flags]);
  const sql = (name: string, text: string) =>
    dqlited(['sql', '-s', address, name, text, '--format', 'csv']);
  // Its free pages keep deleted values, which the servers do not show.
  const freed =
    'PRAGMA secure_delete=OFF; CREATE TABLE old AS SELECT randomblob(20000); DROP TABLE old';
  sqlite(join(directory, 'a%2Fb.db'), table, freed);
  sqlite(join(directory, 'small.sqlite'), 'PRAGMA page_size=1024', table);
  // The leader rebuilds this index, so the database's pages are not those of the file.
  sqlite(join(directory, 'indexed.db'), table, "CREATE INDEX i ON t (v REGEXP '1')");
  writeFileSync(join(directory, 'bad.db'), 'CREATE TABLE t (v);');
  writeFileSync(join(directory, 'notes.txt'), '');
  t.match(await run(), {
    code: 1,
    err: /ignored.*: notes.txt\n.*bad.db failed: .*not an SQLite.*\n3 imported, 1 failed\n/s,
  });
  t.strictSame(await namesOn(address), ['p-a/b', 'p-indexed', 'p-small']);

  await sql('p-a/b', 'UPDATE t SET v = 42');
  sqlite(join(directory, 'bad.db.new'), table);
  copyFileSync(join(directory, 'bad.db.new'), join(directory, 'bad.db'));
  t.match(await run(), {
    code: 1,
    err: /p-a\/b exists, and differs .*\n1 imported, 2 unchanged, 1 different\n.*--yes/s,
  });
  t.match(await sql('p-a/b', 'SELECT v FROM t'), { out: /^42\r?$/m });
  t.match(await run('--yes'), { code: 0, err: /\n1 replaced, 3 unchanged\n/ });
  t.match(await run(), { code: 0, err: /\n4 unchanged\n/ });
  const original = sqlite(join(directory, 'a%2Fb.db'), 'SELECT v FROM t').trim();
  t.match(await sql('p-a/b', 'SELECT v FROM t'), { out: original });

  copyFileSync(join(directory, 'bad.db'), join(directory, 'bad.sqlite3'));
  t.match(await run(), { code: 2, err: /name the same database/ });
});

t.test('a database without tables is not empty if it has a view or a version', async (t) => {
  const { address } = await sharedDaemon();
  const directory = await temporaryDirectory(t);
  const contents = {
    view: 'CREATE VIEW v AS SELECT 42',
    version: 'PRAGMA user_version=9',
    application: 'PRAGMA application_id=7',
    emptied: 'CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE a',
  };
  for (const [name, sql] of Object.entries(contents)) {
    const path = join(directory, `${name}.db`);
    sqlite(path, table);
    await dqlited(['sql', '-s', address, name, sql]);
    if (name === 'emptied') continue;
    const alone = await dqlited(['import', '-s', address, name, path]);
    t.match(alone, { code: 2, err: /is not empty/ }, name);
    const body = readFileSync(path);
    const put = await fetch(`http://${address}/v1/namespaces/${name}/file`, {
      method: 'PUT',
      body,
    });
    t.match(await put.text(), 'is not empty', name);
    if (name !== 'view') continue;
    const leader = new LeaderAccess([address], connectTo, undefined);
    const to = { database: name, leader, replaces: 'empty', onProgress: () => {} } as const;
    const unasked = loadFile({ pageCount: 2, pages: () => [body] }, to);
    await t.rejects(unasked, { message: errorTable.databaseExists.message }, 'the leader checks');
  }
  t.match(await builtDqlited(['import', '-s', address, '--all', directory]), {
    code: 1,
    err: /\n1 imported, 3 different\n/,
  });
});

t.test('a dry run loads nothing, and meets the refusals of a real run', async (t) => {
  const { address } = await daemonFor(t, ['--max-transaction-pages', '16', '--max-databases', '3']);
  const directory = await temporaryDirectory(t);
  const run = (...words: string[]) => builtDqlited(['import', '-s', address, ...words]);
  const path = (name: string): string => join(directory, `${name}.db`);
  await dqlited(['sql', '-s', address, 'taken', table]);
  sqlite(path('large'), 'CREATE TABLE t AS SELECT randomblob(200000)');
  sqlite(path('one-page'), 'PRAGMA user_version=1');
  for (const name of ['taken', 'x', 'y']) sqlite(path(name), table);
  const refusals = {
    code: 1,
    err: /^(?=.*large.db failed: .*--max-transaction-pages)(?=.*--max-databases).*2 imported, 1 different, 2 failed\n/s,
  };
  t.match(await run('--all', directory, '--dry-run'), refusals);
  t.match(await run('x', path('x'), '--dry-run'), { code: 0, err: /^would load 8192 bytes/ });
  t.match(await run('taken', path('x'), '--dry-run'), { code: 2, err: /is not empty/ });
  t.strictSame(await namesOn(address), ['taken']);
  t.match(await run('--all', directory), refusals);
  t.match(await run('z', path('x'), '--dry-run'), { code: 1, err: /--max-databases/ });
});

t.test('a dry run adds up the disk space of its files', async (t) => {
  const { address } = await sharedDaemon();
  const directory = await temporaryDirectory(t);
  const options = { servers: [address], dial: connectTo, timeout: 10_000 };
  const room = await DryRunRoom.of({ environment: {} } as Terminal, options);
  const sixth = (freeSpaceOf(directory)?.freeBytes ?? 0) / 6;
  t.equal(room.take(sixth).doubts(), '');
  t.match(room.take(sixth).doubts(), `the disk of ${address} has`);
});

t.test('a dry run fails if it could not check a limit, and names it', async (t) => {
  const directory = await temporaryDirectory(t);
  const signer = new TokenSigner();
  const guarded = await daemonFor(t, signer.flagsWith(join(directory, 'key.pem')));
  for (const name of ['a', 'b']) sqlite(join(directory, `${name}.db`), table);
  const run = (address: string, ...words: string[]) =>
    builtDqlited(['import', '-s', address, '--dry-run', ...words]);
  const [one, token] = [
    ['a', join(directory, 'a.db')],
    ['--auth-token', signer.token()],
  ];
  t.match(await run(guarded.address, ...one, ...token), { code: 0 });
  t.match(await run(guarded.address, '--all', directory, ...token), {
    code: 1,
    err: /with enough room, .*2 imported\n.*may fail: --max-databases could not be checked/,
  });
  const { address } = await daemonFor(t, ['--no-http']);
  t.match(await run(address, ...one), {
    code: 1,
    err: /^[^\n]*disk space .* could not be checked/,
  });
});

t.test("the data directory of libSQL's server arrives although the leader is killed", async (t) => {
  const cluster = await sharedCluster();
  const servers = cluster.addresses.join();
  const directory = await temporaryDirectory(t);
  const names = Array.from({ length: 40 }, (_, i) => `t${i}`);
  const data = (name: string): string => join(directory, 'dbs', name, 'data');
  for (const name of names) {
    mkdirSync(join(directory, 'dbs', name), { recursive: true });
    sqlite(data(name), '.dbconfig no_ckpt_on_close on', 'PRAGMA journal_mode=WAL', table);
  }
  const leader = await cluster.leader();
  const first = builtDqlited(['import', '-s', servers, '--all', directory]);
  await until(
    async () => (await namesOn(servers)).length > 0,
    () => 'the first database',
  );
  await cluster.kill([leader]);
  t.match(await first, { code: 0, err: /^40 imported$/m });
  const again = await builtDqlited(['import', '-s', servers, '--all', directory]);
  t.match(again, { code: 0, err: /^40 unchanged$/m });
  const back = await temporaryDirectory(t);
  await dqlited(['dump', '-s', servers, '--all', back]);
  const hashes = (paths: string[]): string =>
    sqlite(':memory:', ...paths.flatMap((path) => [`.open ${path}`, '.sha3sum --schema']));
  t.equal(hashes(names.map((name) => join(back, `${name}.db`))), hashes(names.map(data)));
});
