import { crc32 } from 'node:zlib';

/** A place in the feed of a database: the reader has everything up to the entry `index`. It is the same on all servers. */
export interface Cursor {
  /** See `historyOf`. */
  readonly history: string;
  readonly index: number;
  /** The mark of the last commit up to `index`. 0: unknown. */
  readonly mark: number;
}

/** Names a database in a cluster. A cluster gets a new name when it is restored or recovered. */
export function historyOf(cluster: string | undefined, database: string): string {
  return hex(crc32(`${cluster ?? ''}\0${database}`));
}

/**
 * Tells a commit from one with the same index in another history. The name of the cluster is not enough: clusters of C servers have
 * none, and directories that come back from a copy keep it.
 */
export function markOf(index: number, timeInEntry: number): number {
  return crc32(`${index} ${timeInEntry}`) || 1;
}

export function cursorText({ history, index, mark }: Cursor): string {
  return `${history}-${index}-${hex(mark)}`;
}

/** Undefined: the text is no cursor. */
export function parseCursor(text: string): Cursor | undefined {
  const [, history, index, mark = ''] = /^([\da-f]{8})-(\d{1,15})-([\da-f]{8})$/.exec(text) ?? [];
  if (history === undefined) return undefined;
  return { history, index: Number(index), mark: Number.parseInt(mark, 16) };
}

function hex(value: number): string {
  return value.toString(16).padStart(8, '0');
}
