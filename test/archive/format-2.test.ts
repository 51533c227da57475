// Plan: long

import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { sqlite3 } from './restored.ts';

t.setTimeout(240_000);

/**
 * Never change this fixture, an archive with three timelines (successive histories of one cluster).
 * Timeline 1 was written by commit 716d5f07, timeline 2 began with an upgrade, and timeline 3,
 * which contains a clock jump, began when a data directory was restored from a copy. Each line of
 * the fixture's `moments` file has a timestamp and the row count at that time.
 */
const fixture = join(import.meta.dirname, '../fixtures/archive/format-2.tar.gz');

t.test('an archive with three timelines and a jump of the clock opens whole', async (t) => {
  const directory = await temporaryDirectory(t);
  execFileSync('tar', ['-xzf', fixture, '--no-same-owner', '-C', directory]);
  const from = ['--from', join(directory, 'archive')];
  const rowsWith = async (...flags) => {
    const file = join(directory, 'app.db');
    const { code, err } = await dqlited(['restore', ...from, '--database', 'app', file, ...flags]);
    return code === 0 ? sqlite3(file, 'SELECT count(*) FROM t') : err;
  };
  t.equal(await rowsWith(), '18');
  t.equal(await rowsWith('--timeline', '1'), '13');
  for (const line of readFileSync(join(directory, 'moments'), 'utf8').trim().split('\n')) {
    const [moment, rows] = line.split(' ');
    t.equal(await rowsWith('--at', moment), rows, moment);
  }
  t.match(await builtDqlited(['backup', 'verify', '--all', ...from]), { code: 0 });

  const [cluster] = readdirSync(from[1]);
  rmSync(join(from[1], cluster, 'writer'));
  t.match(await builtDqlited(['backup', 'verify', ...from]), { code: 1, err: /"writer" is miss/ });
  t.equal(await rowsWith(), '18', 'an incomplete copy fails verification, but still restores');
});

t.test('an archive that has healed itself opens whole', async (t) => {
  // Never change this fixture. The log entry of row 2 was corrupted, so timeline 1 ends before it.
  const healed = join(import.meta.dirname, '../fixtures/archive/healed.tar.gz');
  const directory = await temporaryDirectory(t);
  execFileSync('tar', ['-xzf', healed, '--no-same-owner', '-C', directory]);
  const [from, file] = [['--from', join(directory, 'archive')], join(directory, 'app.db')];
  t.match(await dqlited(['restore', ...from, '--database', 'app', file]), { code: 0 });
  t.equal(sqlite3(file, 'SELECT group_concat(x) FROM t'), '1,2,3');
  t.match((await dqlited(['backup', 'list', ...from])).err, 'log entry 5 is missing');
});
