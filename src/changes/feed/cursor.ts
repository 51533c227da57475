import { crc32 } from 'node:zlib';

/**
 * A position in a database's change feed. The reader has received all changes up to log entry
 * `index`. A cursor is valid on every server of the cluster.
 */
export interface Cursor {
  /** Identifies the database and its cluster. See `historyOf`. */
  readonly history: string;
  readonly index: number;
  /**
   * A hash that identifies the last commit at or before `index` (see `markOf`), or 0 if unknown.
   */
  readonly mark: number;
}

/**
 * Returns a hash that identifies a database within a cluster. A cluster is renamed when it is
 * restored or recovered, which changes the hash and so invalidates older cursors.
 */
export function historyOf(cluster: string | undefined, database: string): string {
  return hex(crc32(`${cluster ?? ''}\0${database}`));
}

/**
 * Returns a hash of a commit's log index and timestamp. It lets a server detect a cursor from a
 * diverged history, in which a different commit had the same index. Comparing cluster names is not
 * enough for that, because a cluster of C dqlite servers has no name, and a data directory restored
 * from a copy keeps its old name.
 */
export function markOf(index: number, timeInEntry: number): number {
  return crc32(`${index} ${timeInEntry}`) || 1;
}

export function cursorText({ history, index, mark }: Cursor): string {
  return `${history}-${index}-${hex(mark)}`;
}

/** Parses a cursor. Returns undefined if the string is malformed. */
export function parseCursor(text: string): Cursor | undefined {
  const [, history, index, mark = ''] = /^([\da-f]{8})-(\d{1,15})-([\da-f]{8})$/.exec(text) ?? [];
  if (history === undefined) return undefined;
  return { history, index: Number(index), mark: Number.parseInt(mark, 16) };
}

function hex(value: number): string {
  return value.toString(16).padStart(8, '0');
}
