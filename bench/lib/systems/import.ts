import { execFile, execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { program } from '../../../test/support/daemon.ts';
import type { RunningCluster } from './contestant.ts';
import { tlsFlags } from './kinds.ts';

/** Imports an SQLite file into a dqlited cluster, with the `dqlited` executable `command`. */
export async function importFile(
  { addresses, certificates }: RunningCluster,
  file: string,
  command = program,
  database = 'imported',
): Promise<void> {
  const tls = certificates === undefined ? [] : tlsFlags(certificates);
  const args = ['import', '--servers', addresses.join(), ...tls, database, file, '--yes'];
  await promisify(execFile)(command, args);
}

/** Creates an SQLite file with an indexed table whose rows are several hundred bytes each. */
export function sqliteFile(directory: string, megabytes: number): string {
  const file = join(directory, 'file.db');
  const fill = `PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;
    CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT, body TEXT);
    INSERT INTO t (name, body) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${megabytes * 1500})
      SELECT 'name ' || (i * 7919 % 1000003), hex(randomblob(300)) FROM n;
    CREATE INDEX by_name ON t (name);`;
  execFileSync('sqlite3', [file, fill]);
  return file;
}
