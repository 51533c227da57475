import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { startDaemon } from '../support/daemon.ts';
import { fill, smallFileSystem } from '../support/small-file-system.ts';
import { SqlConnection } from '../support/sql-connection.ts';
import { until } from '../support/until.ts';

t.setTimeout(240_000);

/**
 * Starts a server on a small file system, creates a table `t`, and waits until the server has
 * preallocated both of its spare log segments.
 */
async function serverFor(t: Test, flags: readonly string[] = []) {
  const place = await smallFileSystem(t, 64);
  if (place === undefined) return undefined;
  const directory = join(place, 'data');
  mkdirSync(directory);
  const daemon = await startDaemon({ directory, flags });
  t.teardown(() => daemon.kill());
  const url = `http://${daemon.address}/app`;
  const post = async (body: string) => {
    const answer = await fetch(`${url}?format=csv`, { method: 'POST', body });
    return { status: answer.status, text: await answer.text() };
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
    let answer = await post(rows(1, 900_000));
    for (; answer.status === 200; answer = await post(rows(1, 900_000))) written++;
    t.ok(written >= 2, 'the second write does not fit into the first segment');
    t.match(answer, { status: 503, text: /no space left/ });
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

t.test('a statement that is larger than the free space is refused, and others go on', async (t) => {
  const server = await serverFor(t);
  if (server === undefined) return;
  t.match(await server.post(rows(20_000, 3500)), { status: 503, text: /no space left/ });
  t.match(await server.post(rows(1, 10)), { status: 200 });
  t.match(await server.post('SELECT count(*) AS n FROM t'), { text: /^n\s+1\s*$/ });
});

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

for (const end of ['stop', 'kill'] as const) {
  t.test(`a server that restarts on a full disk after a ${end} serves reads`, async (t) => {
    const server = await serverFor(t);
    if (server === undefined) return;
    const { daemon, directory, filler, post } = server;
    await post(rows(3, 10));
    fill(filler);
    await daemon[end]();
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
