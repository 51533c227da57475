import { execFileSync, spawnSync } from 'node:child_process';

/** Runs statements with the system's `sqlite3`, and returns its output. */
export function sqlite(path: string, ...statements: string[]): string {
  const options = { encoding: 'utf8', maxBuffer: 1 << 28, stdio: 'pipe' } as const;
  return execFileSync('sqlite3', [path, ...statements], options);
}

/**
 * Dumps the schema and all rows, with rowids, using native SQLite. The lines are sorted because
 * VACUUM reorders the schema.
 */
export function contentOfFile(path: string): string {
  return sqlite(path, '.dump --preserve-rowids').split('\n').sort().join('\n');
}

/**
 * Runs statements and then kills SQLite. The small cache ensures that an open transaction has
 * spilled to the file or the WAL by then.
 */
export function crashAfter(path: string, statements: string): void {
  const kill = '.system kill -9 $PPID';
  const { signal } = spawnSync('sqlite3', [path, 'PRAGMA cache_size=2', statements, kill]);
  if (signal !== 'SIGKILL') throw new Error(`sqlite3 was not killed after: ${statements}`);
}
