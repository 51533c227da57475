import type { TransactionControl } from './sql-kinds.ts';

/**
 * The names of a transaction's open savepoints, outermost first. BEGIN counts as a savepoint
 * without a name, so the list is empty exactly when no transaction is open.
 */
export type Savepoints = readonly (string | undefined)[];

/** The savepoints that are open after a statement has succeeded. */
export function savepointsAfter(
  open: Savepoints,
  control: TransactionControl | undefined,
): Savepoints {
  if (control === undefined) return open;
  if (!('name' in control)) return control.action === 'begin' ? [undefined] : [];
  // Only COMMIT and ROLLBACK end a transaction that BEGIN started, so its savepoints do not matter.
  if (open.length > 0 && open[0] === undefined) return open;
  if (control.action === 'savepoint') return [...open, control.name];
  const at = open.lastIndexOf(control.name);
  if (at < 0) return open;
  return open.slice(0, control.action === 'release' ? at : at + 1);
}

/** Whether a statement commits: COMMIT, END, or the RELEASE of the savepoint that began the transaction. */
export function commits(open: Savepoints, control: TransactionControl | undefined): boolean {
  if (control?.action === 'release') return open.lastIndexOf(control.name) === 0;
  return control?.action === 'commit';
}

/**
 * Whether a statement that directly follows a failed commit gets the same error again. Drivers
 * retry a busy COMMIT, and some take SQLite's "no transaction is active" for success.
 */
export function repeatsFailedCommit(control: TransactionControl | undefined): boolean {
  const action = control?.action;
  return action === 'commit' || action === 'release' || action === 'rollback-to';
}
