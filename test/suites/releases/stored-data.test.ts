// Plan: long

import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { fixturePort, recordStoredData } from '../../../scripts/releases/stored-data.ts';
import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { isFree } from '../../support/ports.ts';
import { releases } from '../../support/releases.ts';
import { sampleOf } from '../../support/settings.ts';
import { steadyProgram } from '../../support/steady-clock.ts';
import { until } from '../../support/until.ts';

t.setTimeout(600_000);

const address = `127.0.0.1:${fixturePort}`;

const fixtures = releases().flatMap(({ commit, directory }, at) => {
  const files = readdirSync(directory).filter((name) => name.endsWith('.tar.gz'));
  return files.map((file, i) => ({ commit, directory, file, isTurn: i === at % files.length }));
});
/**
 * One fixture of each kind, with the releases in rotation, and the newest of each kind left over.
 * The encrypted archive also covers the plain format.
 */
const telling: typeof fixtures = [];
for (const fixture of [...fixtures.filter(({ isTurn }) => isTurn), ...fixtures.toReversed()]) {
  if (fixture.file === 'archive-plain.tar.gz') continue;
  if (!telling.some(({ file }) => file === fixture.file)) telling.push(fixture);
}

const ordered = [...new Set([...telling, ...fixtures])];
for (const { commit, directory, file } of sampleOf('STORED_FIXTURES', ordered, telling.length)) {
  t.test(`${file} of ${commit} opens whole`, (t) => opensWhole(t, join(directory, file)));
}

t.test('this version can record fixtures that open whole', async (t) => {
  const directory = await temporaryDirectory(t);
  await recordStoredData(steadyProgram, directory, ['data-checkpoint', 'archive-encrypted']);
  t.equal(readdirSync(directory).length, 2);
  for (const file of readdirSync(directory)) await opensWhole(t, join(directory, file));
});

async function opensWhole(t, fixture) {
  const directory = await temporaryDirectory(t);
  execFileSync('tar', ['-xzf', fixture, '--no-same-owner', '-C', directory]);
  const at = (name) => join(directory, name);
  const text = (name) => (existsSync(at(name)) ? readFileSync(at(name), 'utf8').trim() : '');
  if (existsSync(at('data'))) {
    await holds(t, at('data'), text('expected'), text('flags').match(/\S+/g) ?? []);
    return;
  }
  const key = existsSync(at('key')) ? ['--backup-key-file', at('key')] : [];
  const from = ['--from', at('archive'), ...key];
  await succeeds(t, ['backup', 'verify', ...from]);
  await succeeds(t, ['restore', ...from, '--address', address, at('now')]);
  await holds(t, at('now'), text('expected'));
  await succeeds(t, ['restore', ...from, '--at', text('at'), '--address', address, at('then')]);
  await holds(t, at('then'), text('expected-at'));
}

async function succeeds(t, args) {
  const { code, err, out } = await dqlited(args);
  t.equal(code, 0, `${args[0]} succeeds`, { err });
  return out;
}

/**
 * Checks that a server started on `directory` has the `expected` databases and rows, and accepts
 * writes.
 */
async function holds(t, directory, expected, flags = []) {
  await until(
    () => isFree(fixturePort),
    () => `${address} is free`,
  );
  const server = await startDaemon({ directory, port: fixturePort, id: 'generated', flags });
  try {
    const checks = expected.split('\n').map((line) => line.split('\t'));
    const names = [...new Set(checks.map(([name]) => name))].sort();
    const listed = await succeeds(t, ['database', 'list', '--servers', address, '--json']);
    t.strictSame(listed.match(/(?<="name": ?")[^"]*/g).sort(), names, 'the databases');
    for (const name of names) {
      await holdsRows(
        t,
        name,
        checks.filter(([database]) => database === name),
      );
    }
    const aside = readdirSync(directory).filter((name) => name.startsWith('corrupt-'));
    t.strictSame(aside, [], 'no file was moved aside');
  } finally {
    await server.kill();
  }
}

async function holdsRows(t, name, checks) {
  const database = await connect({ servers: [address], database: name, timeoutMs: 60_000 });
  try {
    for (const [, sum, count, query] of checks) {
      const rows = await database.query(query).all();
      const text = rows.map(({ x }) => `${x}\n`).join('');
      t.strictSame(
        { count: rows.length, sum: createHash('sha256').update(text).digest('hex') },
        { count: Number(count), sum },
        `${name}: ${query.slice(0, 40)}`,
      );
    }
    const [{ integrity_check: verdict }] = await database.query('PRAGMA integrity_check').all();
    t.equal(verdict, 'ok');
    await database.exec('CREATE TABLE written_later (a)');
  } finally {
    database.close();
  }
}
