import type { Reply } from '../running-server.ts';
import { textTable } from './table.ts';

/**
 * Merges the lists that several servers returned. An item from a remote server gets that server's
 * address as `server`.
 */
export function mergedItems<T extends object>(
  replies: readonly Reply<readonly T[]>[],
): (T & { readonly server?: string })[] {
  return replies.flatMap(({ server: { address }, value }) =>
    value.map((item) => (address === undefined ? item : { server: address, ...item })),
  );
}

/** Renders a table of merged items, with a SERVER column if they come from remote servers. */
export function serverTable<T extends object>(
  header: readonly string[],
  items: readonly (T & { readonly server?: string })[],
  rowOf: (item: T) => readonly string[],
): string {
  if (items.every(({ server }) => server === undefined)) return textTable(header, items.map(rowOf));
  const rows = items.map((item) => [item.server ?? '', ...rowOf(item)]);
  return textTable(['SERVER', ...header], rows);
}
