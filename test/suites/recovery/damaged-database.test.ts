// Plan: long

/** One corrupt database affects only itself, and can be downloaded, restored, replaced and dropped. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { PageClient } from '../../../src/run/page-client.ts';
import { connectTo } from '../../../src/runtime/native/endpoints.ts';
import { ServerList } from '../../../src/wire/leader.ts';
import { dqlited } from '../../support/command-line.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { sqlite } from '../../support/native-sqlite.ts';
import { sampleOf } from '../../support/settings.ts';
import { steadyCluster } from '../../support/steady-clock.ts';
import { until } from '../../support/until.ts';

t.setTimeout(300_000);

const directory = await temporaryDirectory(t);
const [archive, good, scratch] = ['archive', 'good.db', 'scratch.db'].map((name) =>
  join(directory, name),
);
const cluster = await steadyCluster(t, 3, [
  '--backup-to',
  archive,
  '--backup-interval',
  '100',
  '--snapshot-threshold',
  '30',
]);
const leader = await cluster.leader();
const follower = cluster.addresses.find((address) => address !== leader.address);

const run = (...args) => dqlited([...args, '-s', cluster.addresses.join()]);
const http = (path, body, method = body === undefined ? 'GET' : 'POST') =>
  fetch(`http://${follower}/${path}`, { method, body });
const text = async (...args) => (await http(...args)).text();
const rowsOf = async (name) =>
  (await run('sql', name, 'SELECT count(*) AS n FROM t', '--format', 'csv')).out;
const allRows = /^n\s+8\s*$/;

sqlite(good, 'CREATE TABLE t (a); INSERT INTO t SELECT zeroblob(3000) FROM generate_series(1, 8)');
await run('import', 'healthy', good, '--skip-check');

const setSchema = (sql) => `PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = '${sql}'`;
function withSchema(sql) {
  writeFileSync(scratch, readFileSync(good));
  sqlite(scratch, setSchema(sql));
  return readFileSync(scratch);
}

/** Makes the schema a tree in which all 400 children of each page are the same page. */
function withEndlessSchema() {
  const bytes = readFileSync(good);
  const page = (number) => bytes.subarray((number - 1) * 4096, number * 4096);
  page(1).copy(page(8));
  page(1).copy(page(8), 0, 100, 120);
  for (let number = 1; number < 8; number++) {
    const header = page(number)
      .subarray(number === 1 ? 100 : 0)
      .fill(0);
    header[0] = 5;
    header.writeUInt16BE(399, 3);
    header.writeUInt16BE(4000, 5);
    header.writeUInt32BE(number + 1, 8);
    for (let cell = 0; cell < 399; cell++) header.writeUInt16BE(4000, 12 + 2 * cell);
    page(number).writeUInt32BE(number + 1, 4000);
  }
  return bytes;
}

const columns = Array.from({ length: 2001 }, (_, i) => `c${i}`);
const damaged = {
  schema: readFileSync(good).fill(0xff, 100, 4096),
  typo: withSchema('CREATE TABLE t (a,)'),
  // Valid for an SQLite that was built with a higher SQLITE_MAX_COLUMN.
  wide: withSchema(`CREATE TABLE t (${columns})`),
  header: readFileSync(good).fill(7, 21, 24),
  format: readFileSync(good).fill(9, 47, 48),
  table: readFileSync(good).fill(0xff, 4096, 8192),
  endless: withEndlessSchema(),
};

for (const [name, bytes] of sampleOf('CORRUPTIONS', Object.entries(damaged), 1)) {
  t.test(name, async (t) => {
    const isSame = (copy) => Buffer.from(copy).subarray(100).equals(bytes.subarray(100));
    const download = async (of) => (await http(`v1/namespaces/${of}/file`)).arrayBuffer();
    await run('import', name, good, '--skip-check');
    await run('database', 'set', name, 'changes', 'on');
    writeFileSync(scratch, bytes);
    t.match(await run('import', name, scratch, '--skip-check', '--yes'), { code: 0 });

    const named = new RegExp(`corruption in database \\\\?"${name}`);
    const sql = 'SELECT length(a) FROM t';
    t.match(await run('sql', name, sql), { code: 1, err: named });
    t.match(await run('sql', name, '.dump'), { code: 1, err: named });
    const routes = [
      [name, sql],
      [name, 'INSERT INTO t VALUES (1)'],
      [`${name}/live`, sql],
      [`${name}/v2/pipeline`, JSON.stringify({ requests: [{ type: 'execute', stmt: { sql } }] })],
    ];
    // The feed reads pages itself, so it does not mind what only SQLite rejects.
    if (['schema', 'table', 'endless'].includes(name)) routes.push([`${name}/changes?initial=all`]);
    for (const route of routes) {
      const response = await text(...route);
      t.match(response, named, route[0]);
      t.match(response, /SQLITE_(CORRUPT|NOTADB)/);
    }
    t.match(await rowsOf('healthy'), allRows);
    t.match(await run('database', 'list'), { code: 0, out: name });

    t.ok(isSame(await download(name)), 'download');
    t.match(await run('dump', name, scratch), { code: 0 });
    t.ok(isSame(readFileSync(scratch)), 'dump');
    t.match(await run('import', 'healthy', scratch, '--yes'), { err: /damaged/ });
    const servers = new ServerList(cluster.addresses, connectTo);
    const pages = new PageClient({
      maxTransactionMs: Infinity,
      servers,
      database: name,
      timeoutMs: 120_000,
      isReachable: () => true,
    });
    t.ok(isSame(await pages.read(1, (await pages.begin()).pageCount)), 'page access');
    pages.close();

    const restore = ['restore', '--from', archive, '--database', name];
    await until(
      async () => (await run(...restore, scratch)).code === 0 && isSame(readFileSync(scratch)),
      () => 'the archive has the damage',
    );
    t.match(await run(...restore, '--as', `${name}2`), { code: 0, err: /warning: .*integrity/ });
    t.ok(isSame(await download(`${name}2`)), 'restore');
    const replace = ['import', `${name}2`, good, '--skip-check'];
    t.match(await run(...replace), { code: 2, err: /add --yes/ });
    t.match(await run(...replace, '--yes'), { code: 0 });
    t.match(await rowsOf(`${name}2`), allRows, 'replace');
    t.match(await run('database', 'drop', name, '--yes'), { code: 0 });
    t.equal((await http(`v1/namespaces/${name}/file`)).status, 404, 'drop');
  });
}

t.test('writable_schema repairs a typo, from the shell and over HTTP', async (t) => {
  await run('import', 'app', good, '--skip-check');
  for (const send of [(sql) => run('sql', 'app', sql), (sql) => text('app', sql)]) {
    await send(setSchema('CREATE TABLE t (a,)'));
    t.match(await run('sql', 'app', 'DELETE FROM t'), { err: /malformed database schema/ });
    await send(setSchema('CREATE TABLE t (a)'));
    t.match(await rowsOf('app'), allRows);
  }
});

t.test('backup verify names every corrupt database', async (t) => {
  for (const name of ['typo', 'endless']) {
    writeFileSync(scratch, damaged[name]);
    await run('import', 'moved', scratch, '--skip-check');
    t.match(await run('database', 'rename', 'moved', name), { code: 0 });
  }
  const restore = (name) => run('restore', '--from', archive, '--database', name, scratch);
  await until(
    async () => (await restore('endless')).code === 0,
    () => 'both are archived',
  );
  for (const result of [await restore('typo'), await run('dump', 'typo', scratch)]) {
    t.match(result, { code: 0, err: /warning: .*malformed database schema/ });
  }
  const { code, err } = await dqlited(['backup', 'verify', '--from', archive]);
  t.equal(code, 1);
  t.match(err, /"typo"/);
  t.match(err, /"endless"/);
});
