import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';

/**
 * Runs statements and dot commands, each in its own shell. Returns their outputs, with the address
 * replaced by ADDRESS.
 */
export async function shellSession(
  t: Test,
  address: string,
  [shell, ...flags] = ['dqlite'],
): Promise<Record<string, string>> {
  const commands = [
    'CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT, b BLOB, yes BOOLEAN, at DATETIME)',
    "INSERT INTO t VALUES (1, 'one', x'0102', 1, '2026-01-02 03:04:05')",
    "INSERT INTO t VALUES (2, NULL, NULL, 0, NULL), (3, '', 1.5, 0, 1700000000)",
    'SELECT * FROM t',
    'SELECT count(*) AS n, max(v) FROM t',
    "UPDATE t SET v = 'two' WHERE id = 2",
    'DELETE FROM t WHERE id = 3',
    'SELECT v FROM t ORDER BY id DESC',
    'SELECT * FROM absent',
    'INSERT INTO t(id) VALUES (1)',
    'nonsense',
    '.leader',
    '.cluster',
    '.describe ADDRESS',
    '.weight ADDRESS 7',
    '.describe ADDRESS',
    '.dump ADDRESS app',
    '.nonsense',
  ];
  const directory = await temporaryDirectory(t);
  const printed: Record<string, string> = {};
  for (const [i, command] of commands.entries()) {
    const text = command.replace('ADDRESS', address);
    const run = promisify(execFile)(shell, [...flags, '-s', address, 'app', text], {
      cwd: directory,
      timeout: 60_000,
    });
    const { stdout, stderr } = await run.catch((error) => error);
    const output = `${stdout}${stderr}`.replaceAll(address, 'ADDRESS');
    printed[printed[command] === undefined ? command : `${command} (${i})`] = output;
  }
  printed.files = (await readdir(directory)).sort().join(' ');
  printed.image = (await readFile(join(directory, 'app'))).subarray(0, 15).toString();
  return printed;
}
