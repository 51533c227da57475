/**
 * Measures the throughput of imports, dumps, SQL scripts and restores, and compares it with `cp`
 * and `sqlite3`.
 *
 * Usage: node --import=tsx bench/files.ts [MEGABYTES or an SQLite FILE] [DIRECTORY]
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { program, startDaemon } from '../test/support/daemon.ts';
import { table } from './comparison/table.ts';

const what = process.argv[2] ?? '256';
/** Larger databases skip the SQL script benchmarks, which take minutes per gigabyte. */
const maxScriptBytes = 300e6;
const directory = mkdtempSync(join(process.argv[3] ?? tmpdir(), 'dqlited-files-'));
const path = (name: string): string => join(directory, name);
process.once('exit', () => rmSync(directory, { recursive: true, force: true }));

/** Runs a shell command, and returns its duration in seconds. */
function secondsOf(command: string): number {
  const startedAt = performance.now();
  execFileSync('bash', ['-c', `set -o pipefail; ${command}`], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  return (performance.now() - startedAt) / 1000;
}

const rows: string[][] = [['', 'command', 'seconds', 'MB/s']];

/** Measures a command, and adds it to the table. */
function measure(subject: string, command: string, bytes: number): number {
  const seconds = secondsOf(command);
  const speed = bytes / 1e6 / seconds;
  rows.push([
    subject,
    command.replaceAll(`${directory}/`, '').replace(program, 'dqlited'),
    seconds.toFixed(1),
    speed.toFixed(0),
  ]);
  process.stderr.write(`${subject}: ${speed.toFixed(0)} MB/s\n`);
  return seconds;
}

/** Creates an indexed table with a mix of small rows and rows of several kilobytes. */
const fill = `PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF;
CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT, body TEXT);
INSERT INTO t(name, body) WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${Number(what) * 780})
  SELECT 'name ' || (i * 7919 % 1000003), hex(randomblob(CASE i % 10 WHEN 0 THEN 2500 ELSE 300 END)) FROM n;
CREATE INDEX by_name ON t(name);`;

const source = existsSync(what) ? resolve(what) : path('app.db');
if (!existsSync(source)) execFileSync('sqlite3', [source, fill]);
const { size } = statSync(source);
const flags = ['--backup-to', path('archive'), '--log-level', 'error'];
const daemon = await startDaemon({ directory: path('data'), flags });
const servers = `-s ${daemon.address}`;
const sqlite = `sqlite3 ${source}`;
const dqlited = program;
try {
  measure('copy a file', `cp ${source} ${path('copy.db')} && sync ${path('copy.db')}`, size);
  measure('copy a file', `${sqlite} '.backup ${path('backup.db')}'`, size);
  measure('load a file', `${dqlited} import ${servers} app ${source}`, size);
  measure('write a file', `${dqlited} dump ${servers} app ${path('dump.db')}`, size);
  const restore = `${dqlited} restore --from ${path('archive')} --database app ${path('back.db')}`;
  const importedMs = Date.now();
  while (completeMs() < importedMs) await pause(100);
  measure('write a file', restore, size);
  execFileSync('cmp', [path('dump.db'), path('back.db')]);

  if (size <= maxScriptBytes) measureScripts();
  process.stdout.write(`A database of ${(size / 1e6).toFixed(0)} MB\n\n${table(rows)}`);
} finally {
  await daemon.kill();
}

/** Returns the archive's recovery point: every write before this time has been archived. */
function completeMs(): number {
  const [cluster] = readdirSync(path('archive'));
  const writer = path(join('archive', cluster ?? '', 'writer'));
  return (JSON.parse(readFileSync(writer, 'utf8')) as { completeMs?: number }).completeMs ?? 0;
}

function measureScripts(): void {
  secondsOf(`${sqlite} .dump > ${path('dump.sql')}`);
  const { size: sqlSize } = statSync(path('dump.sql'));
  measure('run a script', `sqlite3 ${path('native.db')} < ${path('dump.sql')}`, sqlSize);
  measure('run a script', `${dqlited} sql ${servers} script < ${path('dump.sql')}`, sqlSize);
}
