// Plan: long

import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { chainAfter } from '../../src/archive/format/chain.ts';
import { findArchive } from '../../src/archive/format/find-archive.ts';
import { seededRandom } from '../../src/base/random.ts';
import { bugNotice } from '../../src/cli/failure.ts';
import { connect } from '../../src/client/database.ts';
import { encodeFrames } from '../../src/protocol/commands.ts';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonCommand, temporaryDirectory } from '../support/daemon.ts';
import { replaceFile } from '../support/replace-file.ts';
import { lastingPort, startServer } from '../support/server-process.ts';
import { sampleOf, testSeed } from '../support/settings.ts';
import { steadyProgram } from '../support/steady-clock.ts';
import { until } from '../support/until.ts';
import { breakArchive } from './break-archive.ts';
import { directoryPlace, sqlite3 } from './restored.ts';

t.setTimeout(600_000);
t.jobs = 2;

/** Sets up one server with an archive, which the test can stop and start. */
async function site(t) {
  const root = await temporaryDirectory(t);
  const [directory, to, out] = ['data', 'archive', 'out.db'].map((name) => join(root, name));
  const port = await lastingPort();
  const status = async () => {
    // Tests call this in a loop, so sleep first to leave the CPUs to the server.
    await sleep(100);
    return JSON.parse((await dqlited(['status', '--data-dir', directory, '--json'])).out).archive;
  };
  const self = {
    root,
    directory,
    to,
    out,
    status,
    async start(more = [], environment = {}) {
      const flags = ['--backup-to', to, '--backup-interval', '100ms', ...more];
      const server = await startServer({
        ...daemonCommand({ command: steadyProgram, port, directory, flags }),
        environment,
      });
      t.teardown(() => server.kill());
      return server;
    },
    async sql(...statements) {
      const database = await connect({
        servers: [`127.0.0.1:${port}`],
        database: 'app',
        connections: 1,
      });
      let rows = [];
      for (const statement of statements) {
        if (statement.startsWith('SELECT')) rows = await database.query(statement).all();
        else await database.exec(statement);
      }
      database.close();
      return rows;
    },
    /** Waits until the status reports that everything up to now is archived. */
    async archived() {
      const now = performance.now();
      await until(
        async () => performance.now() - ((await status()).ageMs ?? Number.NaN) > now,
        () => 'the archive is up to date',
      );
    },
    /** Restores the database, and returns the values in table t or the error. */
    async restored(...flags) {
      const { code, err } = await dqlited([
        'restore',
        '--from',
        to,
        '--database',
        'app',
        out,
        ...flags,
      ]);
      if (code !== 0) return err;
      t.equal(sqlite3(out, 'PRAGMA integrity_check'), 'ok');
      return sqlite3(out, 'SELECT group_concat(v) FROM t');
    },
  };
  return self;
}

/**
 * Returns the `--at` flag for a restore to the present moment, which is after all earlier writes
 * and before all later ones.
 */
async function moment() {
  const ms = Date.now() + 1;
  await until(
    () => Date.now() > ms,
    () => 'the moment has passed',
  );
  return ['--at', new Date(ms).toISOString()];
}

const inserts = (...values) => values.map((value) => `INSERT INTO t VALUES ('${value}')`);

const built = (...args) => builtDqlited(args);

const logs = Object.entries({ longer: [...'klmnopqr'], shorter: ['k'] });
for (const [kind, kept] of sampleOf('COPIED_LOGS', logs, 1)) {
  t.test(`a directory from a copy, with a ${kind} log, begins a timeline`, async (t) => {
    const one = await site(t);
    const copy = join(one.root, 'copy');
    let server = await one.start();
    await one.sql('CREATE TABLE t (v)', ...inserts('a'));
    await one.archived();
    await server.stop();
    cpSync(one.directory, copy, { recursive: true });
    server = await one.start();
    await one.sql(...inserts('x', 'y'));
    const abandoned = await moment();
    await one.sql(...inserts('z'));
    await one.archived();
    t.equal((await one.status()).timeline, 1, 'a restart continues the timeline');
    await server.stop();
    rmSync(one.directory, { recursive: true });
    cpSync(copy, one.directory, { recursive: true });
    // Point the server at a different archive while it inserts the `kept` rows. When it returns to
    // the original archive, its log has therefore already diverged from the one stored there.
    server = await one.start(['--backup-to', join(one.root, 'elsewhere')]);
    await one.sql(...inserts(...kept));
    await server.stop();
    server = await one.start();
    const later = await moment();
    await one.sql(...inserts('!'));
    await one.archived();

    t.match(server.log(), /history has diverged.*new timeline|new timeline.*another history/);
    const status = async () => (await dqlited(['status', '--data-dir', one.directory])).out;
    t.match(await status(), /, timeline 2/);
    t.match(await status(), /lost acknowledged data: the archive has writes.*--timeline 1/s);
    await dqlited(['doctor', one.directory, '--accept-loss']);
    t.notMatch(await status(), /lost acknowledged data/);
    await server.stop();
    t.equal(await one.restored(), `a,${kept},!`);
    t.equal(await one.restored(...later), `a,${kept}`);
    t.equal(await one.restored(...abandoned), 'a,x,y');
    t.equal(await one.restored('--timeline', '1'), 'a,x,y,z');
    t.match(await one.restored('--timeline', '3'), /no timeline 3; it has: 1, 2/);
    const list = await dqlited(['backup', 'list', '--from', one.to, '--json']);
    t.match(JSON.parse(list.out), [{ timeline: 1 }, { timeline: 2, cause: 'diverged' }]);
    t.match(await built('backup', 'verify', '--all', '--from', one.to), {
      code: 0,
      err: /timeline 2 can be restored.*timeline 1 can be restored/s,
    });
  });
}

t.test('moments stay in order when the clock is wrong for one write', async (t) => {
  const one = await site(t);
  const file = join(one.root, 'clock');
  replaceFile(file, '0');
  await one.start([], { STEADY_CLOCK_OFFSET_FILE: file });
  const setClock = async (seconds) => {
    replaceFile(file, String(1000 * seconds));
    const shown = async () => (await one.sql('SELECT unixepoch() AS now'))[0].now;
    await until(
      async () => Math.abs((await shown()) - seconds - Date.now() / 1000) < 600,
      () => 'the server has the new time',
    );
  };
  await one.sql('CREATE TABLE t (v)', ...inserts('a'));
  await one.archived();
  const expected = ['a'];
  for (const seconds of [3600, -3600]) {
    await setClock(seconds);
    await one.sql(...inserts(seconds));
    const during = await moment();
    await one.archived();
    await setClock(0);
    await one.sql(...inserts('b'));
    const after = await moment();
    await one.sql(...inserts('c'));
    await one.archived();
    expected.push(seconds, 'b');
    t.equal(await one.restored(...after), expected.join());
    t.match(await one.restored(...during), /clock jumped over/);
    expected.push('c');
  }
  await breakArchive(one.to);
  await until(
    async () => (await one.status()).ageMs > 3000,
    () => 'an archive that cannot be written gets old',
  );
});

t.test('`backup verify` and `restore` compare with the digests of a server', async (t) => {
  const one = await site(t);
  await one.start();
  await one.sql('CREATE TABLE t (v)', ...inserts('a'));
  const verify = () => built('backup', 'verify', '--from', one.to);
  await one.archived();
  const timeline = await (await findArchive(directoryPlace(one.to))).newestTimeline();
  await until(
    async () => (await timeline.digestMarks()).length > 0,
    () => 'the archive has digests',
  );
  t.match(await verify(), { code: 0, err: /the pages match the digests/ });

  const broken = await site(t);
  const other = await broken.start();
  await broken.sql('CREATE TABLE t (v)', 'INSERT INTO t VALUES (NULL)');
  await broken.archived();
  await other.stop();
  const ofBroken = await (await findArchive(directoryPlace(broken.to))).newestTimeline();
  const { index } = await ofBroken.end();
  // Store the page digests (checksums) of another archive in the `broken` one, to simulate a server
  // whose pages have diverged from its log.
  const { databases } = await timeline.readDigests((await timeline.digestMarks()).at(-1));
  await ofBroken.writeDigests({ index, databases }, Date.now());
  t.match(await built('backup', 'verify', '--from', broken.to), {
    code: 1,
    err: /does not match the digests/,
  });
  t.match(await broken.restored(), /does not match the digests/);
  t.equal(await broken.restored('--force'), '');
});

t.test('`backup verify` fails for a database that SQLite calls damaged', async (t) => {
  const one = await site(t);
  const server = await one.start();
  await one.sql('CREATE TABLE t (v)', ...inserts('a'));
  await one.archived();
  await server.stop();
  const timeline = await (await findArchive(directoryPlace(one.to))).newestTimeline();
  const { index, timeMs } = await timeline.end();
  // Forge a transaction with a corrupt page but valid checksums.
  const data = encodeFrames('app', [{ number: 2, content: Buffer.alloc(4096, 7) }]);
  const entries = [{ index: index + 1, term: 99, type: 'command', data }];
  const before = await timeline.chainAt(index);
  const chain = { before, after: await chainAfter(before, entries) };
  const piece = { first: index + 1, last: index + 1, timeMs };
  await timeline.writeLog(piece, await timeline.packLog({ entries, chain }));
  t.match(await built('backup', 'verify', '--from', one.to), { code: 1, err: /integrity check/ });

  const foreign = { before: 1n, after: await chainAfter(1n, entries) };
  await timeline.writeLog(piece, await timeline.packLog({ entries, chain: foreign }));
  t.match(await one.restored(), /mixes two histories/);
});

t.test('a restore from a damaged archive is right, or leaves the old file', async (t) => {
  const seed = testSeed;
  t.comment(`TEST_SEED=${seed}`);
  const { int } = seededRandom(seed);
  const one = await site(t);
  const flags = ['--snapshot-threshold', '8', '--snapshot-trailing', '8'];
  const values = Array.from({ length: 30 }, (_, at) => at);
  let server = await one.start([...flags, '--backup-to', join(one.root, 'elsewhere')]);
  await one.sql('CREATE TABLE t (v)', ...inserts(...values.slice(0, 26)));
  await server.stop();
  server = await one.start();
  for (const value of values.slice(26)) {
    await one.sql(...inserts(value));
    await one.archived();
  }
  await server.stop();
  t.equal(await one.restored(), values.join());

  const paths = readdirSync(one.to, { recursive: true }).map((name) => join(one.to, name));
  let refused = 0;
  for (const path of paths.filter((path) => statSync(path).isFile() && statSync(path).size > 0)) {
    const whole = readFileSync(path);
    const at = int(0, whole.length - 1);
    const flipped = Buffer.from(whole);
    flipped[at] ^= 1 << int(0, 7);
    for (const damaged of [flipped, whole.subarray(0, at), undefined]) {
      if (damaged === undefined) rmSync(path);
      else writeFileSync(path, damaged);
      writeFileSync(one.out, 'old');
      const result = await one.restored();
      if (result === values.join()) continue;
      refused++;
      t.match(result, /archive|timeline/, path);
      t.notMatch(result, bugNotice);
      t.equal(readFileSync(one.out, 'utf8'), 'old');
    }
    writeFileSync(path, whole);
  }
  t.ok(refused > 0);
});
