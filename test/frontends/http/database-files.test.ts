// Plan: long, both-nodes

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import t from 'tap';
import { daemonCommand, temporaryDirectory } from '../../support/daemon.ts';
import { contentOfFile, sqlite } from '../../support/native-sqlite.ts';
import { freePort, startServer } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';

const directory = await temporaryDirectory(t);
const uploads = join(directory, 'uploads');
mkdirSync(uploads);
const server = await startServer({
  ...daemonCommand({
    directory: join(directory, 'data'),
    port: await freePort(),
    flags: ['--max-temporary-size', '16MiB'],
  }),
  environment: { TMPDIR: uploads },
});
t.teardown(() => server.kill());
const urlOf = (name) => `http://${server.address}/v1/namespaces/${name}/file`;

async function put(name, body, headers = {}) {
  const response = await fetch(urlOf(name), { method: 'PUT', body, headers });
  return `${response.status} ${await response.text()}`;
}

async function contentOf(name) {
  const path = join(directory, 'downloaded.db');
  writeFileSync(path, Buffer.from(await (await fetch(urlOf(name))).arrayBuffer()));
  return contentOfFile(path);
}

const original = join(directory, 'original.db');
sqlite(
  original,
  'PRAGMA page_size=1024; PRAGMA journal_mode=WAL; CREATE TABLE t (a, b); CREATE INDEX i ON t (b);',
  'INSERT INTO t (rowid, a, b) SELECT value * 3, randomblob(3000), value FROM generate_series(1, 800)',
);
const bytes = readFileSync(original);

t.test('a file comes back as it was uploaded', async (t) => {
  t.match(await put('app', bytes, { 'if-none-match': '*' }), /^200/);
  t.ok((await contentOf('app')) === contentOfFile(original));
  t.equal((await fetch(urlOf('missing'))).status, 404);
});

t.test('a file that is refused changes nothing, and leaves nothing behind', async (t) => {
  const damaged = Buffer.from(bytes).fill(7, 2048, 8192);
  t.match(await put('app', damaged), /^400 .*damaged/);
  t.match(await put('app', bytes.subarray(0, 100_000)), /^400 .*truncated/);
  t.match(await put('app', 'id,name\n'.repeat(100)), /^400 .*not an SQLite database/);
  t.match(await put('app', ''), /^400 .*it is empty/);
  t.match(await put('app', bytes, { 'if-none-match': '*' }), /^400 .*DATABASE_EXISTS/);
  const headers = { 'content-length': 17 * 1024 ** 2 };
  const tooLarge = await new Promise((resolve, reject) =>
    request(urlOf('app'), { method: 'PUT', headers }, resolve).on('error', reject).flushHeaders(),
  );
  t.equal(tooLarge.resume().statusCode, 413);
  t.ok((await contentOf('app')) === contentOfFile(original));
  t.strictSame(readdirSync(uploads), []);
});

t.test('a database with tables is replaced only on request', async (t) => {
  const path = join(directory, 'countries.db');
  sqlite(path, 'CREATE TABLE countries (name)');
  const body = readFileSync(path);
  t.match(await put('twice', bytes), /^200/);
  t.match(await put('twice', body), /^400 .*add \?replace=true/);
  t.ok((await contentOf('twice')) === contentOfFile(original));
  t.equal((await fetch(`${urlOf('twice')}?replace=true`, { method: 'PUT', body })).status, 200);
  t.equal(await contentOf('twice'), contentOfFile(path));
});

t.test('an upload that breaks off makes way for the next one', async (t) => {
  const broken = request(urlOf('other'), {
    method: 'PUT',
    headers: { 'content-length': bytes.length },
  });
  broken.on('error', () => {}).write(bytes.subarray(0, 5000));
  await until(() => readdirSync(uploads).length > 0, 'the upload has begun');
  t.match(await put('other', 'x'), /^503 .*another file/);
  broken.destroy();
  await until(async () => /^400/.test(await put('other', 'x')), 'the server takes a file again');
  t.strictSame(readdirSync(uploads), []);
  t.equal((await fetch(urlOf('other'))).status, 404);
});
