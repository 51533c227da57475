import { execFileSync, spawnSync } from 'node:child_process';

/** Runs statements with the `sqlite3` of the system. Returns what it prints. */
export function sqlite(path: string, ...statements: string[]): string {
  const options = { encoding: 'utf8', maxBuffer: 1 << 28, stdio: 'pipe' } as const;
  return execFileSync('sqlite3', [path, ...statements], options);
}

/** The schema and all rows with their rowids, as native SQLite reads them. The lines are sorted, because VACUUM reorders the schema. */
export function contentOfFile(path: string): string {
  return sqlite(path, '.dump --preserve-rowids').split('\n').sort().join('\n');
}

/** Runs statements, and kills SQLite. With its small cache, an open transaction has reached the file or the log by then. */
export function crashAfter(path: string, statements: string): void {
  const kill = '.system kill -9 $PPID';
  const { signal } = spawnSync('sqlite3', [path, 'PRAGMA cache_size=2', statements, kill]);
  if (signal !== 'SIGKILL') throw new Error(`sqlite3 was not killed after: ${statements}`);
}
