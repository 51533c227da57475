import { isOn, pragmaTraits } from '../base/sql-pragmas.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Effects } from './effects.ts';

/**
 * Rejects statements that leave state behind on the connection, since later calls may run on a
 * different one. Such state is an open transaction, a setting, a temporary table or an attached
 * database.
 * @throws ClientError `misuse`, naming the method to use instead
 */
export function refuseLastingEffects(statements: readonly Effects[]): void {
  let isOpen = false;
  for (const { control, setting, temporary } of statements) {
    if (temporary !== undefined) throw needsSession(temporary);
    if (setting !== undefined && !suitsPool(setting.name)) {
      // `defer_foreign_keys`, and the confirmation of a drop, end with their transaction.
      const confirmsDrop = setting.name === 'foreign_keys' && isOn(setting.argument ?? '');
      const endsWithText = isOpen && (confirmsDrop || setting.name === 'defer_foreign_keys');
      if (!endsWithText) throw needsSession(`PRAGMA ${setting.name}`);
    }
    if (control === undefined) continue;
    if (!isOpen && control.action !== 'begin') throw needsTransaction(wordOf(control.action));
    isOpen = control.action !== 'commit' && control.action !== 'rollback';
  }
  if (isOpen) throw needsTransaction('BEGIN without COMMIT');
}

/**
 * Rejects statements that are not allowed inside a transaction that the client manages.
 * @throws ClientError `misuse`
 */
export function refuseInTransaction(statements: readonly Effects[]): void {
  for (const { control, setting } of statements) {
    // Reject an attempt to turn foreign keys off. SQLite silently ignores this PRAGMA inside a
    // transaction, so a subsequent DROP TABLE would still cascade its deletes to other tables.
    if (setting?.name === 'foreign_keys' && !isOn(setting.argument ?? '')) {
      throw needsSession('PRAGMA foreign_keys');
    }
    if (control?.action !== 'commit' && control?.action !== 'rollback') continue;
    const message = `${wordOf(control.action)} inside transaction(): return from its function to commit, throw an error to roll back`;
    throw new ClientError('misuse', message);
  }
}

/** Returns true if it does not matter which connection runs the pragma. See `BusyTimeout`. */
function suitsPool(pragma: string): boolean {
  return pragma === 'busy_timeout' || pragmaTraits(pragma).ignored === true;
}

function wordOf(action: string): string {
  return action === 'rollback-to' ? 'ROLLBACK' : action.toUpperCase();
}

function needsTransaction(what: string): ClientError {
  const message = `${what} needs a connection of its own: use transaction() or session()`;
  return new ClientError('misuse', message);
}

function needsSession(what: string): ClientError {
  return new ClientError('misuse', `${what} needs a connection of its own: use session()`);
}
