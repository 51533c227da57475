// Plan: long

import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, statfsSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { startDaemon } from '../../support/daemon.ts';
import { numberSetting, sampleOf } from '../../support/settings.ts';
import { fill, smallFileSystem } from '../../support/small-file-system.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';

t.setTimeout(240_000);

/**
 * Starts a server on a small file system, creates a table `t`, and waits until the server has
 * preallocated both of its spare log segments.
 */
async function serverFor(t: Test, flags: readonly string[] = [], mebibytes = 64) {
  const place = await smallFileSystem(t, mebibytes);
  if (place === undefined) return undefined;
  const directory = join(place, 'data');
  mkdirSync(directory);
  const daemon = await startDaemon({ directory, flags });
  t.teardown(() => daemon.kill());
  const url = `http://${daemon.address}/app`;
  const post = async (body: string) => {
    const response = await fetch(`${url}?format=csv`, { method: 'POST', body });
    return { status: response.status, text: await response.text() };
  };
  await post('CREATE TABLE t (a)');
  const segments = () => readdirSync(directory).filter((name) => name.startsWith('open-'));
  await until(
    () => segments().length >= 3,
    () => 'the spare segments exist',
  );
  const dump = async () => (await fetch(`${url}/dump`)).text();
  return { daemon, directory, filler: join(place, 'filler'), post, dump };
}

const rows = (count: number, bytes: number) =>
  `INSERT INTO t SELECT randomblob(${bytes}) FROM generate_series(1, ${count})`;

t.test(
  'large writes finish in the spare segments or are refused, and survive a crash',
  async (t) => {
    const server = await serverFor(t);
    if (server === undefined) return;
    const { daemon, directory, dump, filler, post } = server;
    fill(filler);
    let written = 0;
    let response = await post(rows(1, 900_000));
    for (; response.status === 200; response = await post(rows(1, 900_000))) written++;
    t.ok(written >= 2, 'the second write does not fit into the first segment');
    t.match(response, { status: 503, text: /no space left/ });
    t.match(await dump(), /COMMIT;\n$/);
    await daemon.kill();
    rmSync(filler);
    const again = await startDaemon({ directory, port: daemon.port });
    t.teardown(() => again.kill());
    const reader = await SqlConnection.open(again.port, 'app');
    t.same(await reader.query('SELECT count(*) FROM t'), [[BigInt(written)]]);
    reader.close();
  },
);

t.test('a large DROP works on a nearly full disk and under a memory limit', async (t) => {
  const megabytes = numberSetting('DROPPED_MEGABYTES', 40);
  const server = await serverFor(t, ['--memory-limit', '320MiB'], 64 + 6 * megabytes);
  if (server === undefined) return;
  const { daemon, filler, post } = server;
  const secrets =
    "INSERT INTO t SELECT replace(hex(zeroblob(1660)), '00', 'SECRET') FROM generate_series(1, 1000)";
  for (let filled = 0; filled < megabytes; filled += 10)
    t.match(await post(secrets), { status: 200 });
  fill(filler);
  // This leaves room for the spare segments. A snapshot may take that room for a while.
  truncateSync(filler, statSync(filler).size - 17 * 1024 ** 2);
  await until(
    async () => (await post('DROP TABLE t')).status === 200,
    () => 'the table is dropped',
  );
  const response = await fetch(`http://${daemon.address}/v1/namespaces/app/file`);
  const file = Buffer.from(await response.arrayBuffer());
  t.ok(file.length > megabytes * 1e6);
  t.notOk(file.includes('SECRET'));
});

t.test(
  'a statement that is larger than the free space is refused, and others continue',
  async (t) => {
    const server = await serverFor(t);
    if (server === undefined) return;
    t.match(await server.post(rows(20_000, 3500)), { status: 503, text: /no space left/ });
    t.match(await server.post(rows(1, 10)), { status: 200 });
    t.match(await server.post('SELECT count(*) AS n FROM t'), { text: /^n\s+1\s*$/ });
  },
);

t.test('a write that cannot finish has an unknown outcome, and holds up no reader', async (t) => {
  // Disable SQL threads, so that the transaction is proposed without a prior check for free space
  // and runs into the full disk.
  const server = await serverFor(t, ['--sql-threads', '0']);
  if (server === undefined) return;
  const { dump, filler, post } = server;
  fill(filler);
  t.match(await post(rows(6000, 3500)), { status: 500, text: /OUTCOME_UNKNOWN/ });
  t.match(await post('BEGIN; SELECT count(*) AS n FROM t; COMMIT'), { status: 200, text: /n\s+0/ });
  t.match(await dump(), /COMMIT;\n$/);
  t.match(await post(rows(1, 10)), { status: 503 });
  rmSync(filler);
  await until(
    async () => (await post(rows(1, 10))).status === 200,
    () => 'writes are accepted again',
  );
  t.match(await post('SELECT count(*) AS n FROM t'), { text: /^n\s+6001\s*$/ });
});

t.test('HTTP/1.0 responses continue in memory when the disk is full', async (t) => {
  const server = await serverFor(t, ['--max-message-size', '4MiB', '--max-temporary-size', '8MiB']);
  if (server === undefined) return;
  const { daemon, filler, post } = server;
  const query = (count) => `SELECT value, zeroblob(50000) FROM generate_series(1, ${count})`;
  const curl = async (count) => {
    const url = `http://${daemon.address}/app?format=csv`;
    const args = ['-s', '--noproxy', '*', '--http1.0', '-w', '%{http_code}', '-d', query(count)];
    return (await promisify(execFile)('curl', [...args, url], { maxBuffer: 1e8 })).stdout;
  };
  const isWhole = async (count) => (await curl(count)) === `${(await post(query(count))).text}200`;
  t.match(await curl(1e9), /no room.*use HTTP\/1.1.*507$/s, 'an endless response is refused');
  t.match(await post(rows(1, 10)), { status: 200 });
  await until(
    () => isWhole(100),
    () => 'the disk space is released',
  );
  await until(
    () => statfsSync(server.directory).bavail * 4096 > 40 * 2 ** 20,
    () => 'the scratch files are gone',
  );
  fill(filler);
  t.match(await curl(50), /507$/);
  for (const round of [1, 2]) t.ok(await isWhole(30), `response ${round} is whole`);
});

const endings = [
  ['kill', 'before'],
  ['stop', 'before'],
  ['stop', 'after'],
] as const;

for (const [end, when] of sampleOf('FULL_DISK_ENDINGS', endings, 1)) {
  t.test(`a server whose disk fills ${when} a ${end} restarts and serves reads`, async (t) => {
    const server = await serverFor(t);
    if (server === undefined) return;
    const { daemon, directory, filler, post } = server;
    await post(rows(3, 10));
    if (when === 'before') fill(filler);
    await daemon[end]();
    // A directory of release 0.7.0 has no pin yet.
    rmSync(join(directory, 'pinned-address'));
    if (when === 'after') fill(filler);
    // Another program takes whatever space the server has released.
    fill(`${filler}-2`);
    const again = await startDaemon({ directory, port: daemon.port });
    t.teardown(() => again.kill());
    t.match(await post('SELECT count(*) AS n FROM t'), { text: /^n\s+3\s*$/ });
    rmSync(filler);
    await until(
      async () => (await post(rows(1, 10))).status === 200,
      () => 'writes are accepted again',
    );
  });
}
