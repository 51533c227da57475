import type { TransactionControl } from './sql-kinds.ts';

/**
 * The names of a transaction's open savepoints, outermost first. BEGIN counts as an unnamed
 * savepoint, so the list is empty if and only if no transaction is open.
 */
export type Savepoints = readonly (string | undefined)[];

/** Returns the savepoints that are open after a statement has succeeded. */
export function savepointsAfter(
  open: Savepoints,
  control: TransactionControl | undefined,
): Savepoints {
  if (control === undefined) return open;
  if (!('name' in control)) return control.action === 'begin' ? [undefined] : [];
  // If the transaction was started by BEGIN (the unnamed first entry), there is no need to track
  // its savepoints. They are tracked only to detect the RELEASE that ends a transaction, and this
  // one can end only with COMMIT or ROLLBACK.
  if (open.length > 0 && open[0] === undefined) return open;
  if (control.action === 'savepoint') return [...open, control.name];
  const at = open.lastIndexOf(control.name);
  if (at < 0) return open;
  return open.slice(0, control.action === 'release' ? at : at + 1);
}

/**
 * Returns true if a statement commits: COMMIT, END, or a RELEASE of the savepoint that started the
 * transaction.
 */
export function commits(open: Savepoints, control: TransactionControl | undefined): boolean {
  if (control?.action === 'release') return open.lastIndexOf(control.name) === 0;
  return control?.action === 'commit';
}
