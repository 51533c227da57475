import type { Effects } from './effects.ts';
import { ClientError } from './errors.ts';

/** Settings that a server accepts and ignores, because set-up scripts often have them. No later call can miss them. */
const ignoredSettings: ReadonlySet<string> = new Set([
  'busy_timeout',
  'cache_size',
  'journal_mode',
  'journal_size_limit',
  'locking_mode',
  'mmap_size',
  'page_size',
  'synchronous',
  'temp_store',
  'wal_autocheckpoint',
]);

/**
 * Refuses statements that are meant for later calls, which may get another connection: an open transaction, a setting, a temporary
 * table, an attached database.
 * @throws ClientError `misuse` that names the method to use instead
 */
export function refuseLastingEffects(statements: readonly Effects[]): void {
  let isOpen = false;
  for (const { control, setting, temporary } of statements) {
    if (temporary !== undefined) throw needsSession(temporary);
    if (setting !== undefined && !ignoredSettings.has(setting.name)) {
      // The end of the transaction resets this setting.
      const endsWithText = isOpen && setting.name === 'defer_foreign_keys';
      if (!endsWithText) throw needsSession(`PRAGMA ${setting.name}`);
    }
    if (control === undefined) continue;
    if (!isOpen && control.action !== 'begin') throw needsTransaction(wordOf(control.action));
    isOpen = control.action !== 'commit' && control.action !== 'rollback';
  }
  if (isOpen) throw needsTransaction('BEGIN without COMMIT');
}

/** For statements in a transaction that the client itself commits or rolls back. @throws ClientError `misuse` */
export function refuseInTransaction(statements: readonly Effects[]): void {
  for (const { control, setting } of statements) {
    // SQLite would ignore it, and the DROP TABLE behind it would delete the rows of other tables.
    if (
      setting?.name === 'foreign_keys' &&
      !['ON', 'YES', 'TRUE', '1'].includes(setting.argument ?? '')
    ) {
      throw needsSession('PRAGMA foreign_keys');
    }
    if (control?.action !== 'commit' && control?.action !== 'rollback') continue;
    const message = `${wordOf(control.action)} inside of transaction(): return from its function to commit, throw an error to roll back`;
    throw new ClientError('misuse', message);
  }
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
