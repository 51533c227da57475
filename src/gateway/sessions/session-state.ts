import type { ResponseOf } from '../../protocol/responses.ts';
import { isOnlyCompiled } from '../../sql/connection-settings.ts';
import type { Connection, Counts, Settings } from '../../sql/engine.ts';
import type { OpenDatabase } from './open-database.ts';

/**
 * Returns the `inTransaction` and `bound` flags of the `ran` and `locatedFailure` responses. They
 * tell the client whether it would lose any state by switching to another session: an open
 * transaction, or connection state such as settings and temporary tables.
 */
export function stateOf(open: OpenDatabase | undefined) {
  if (open === undefined) return { inTransaction: 0, bound: 0 };
  const { customized, hasExtensionState, settings } = open.connection;
  const isBound = customized || hasExtensionState || settings.length > 0;
  return { inTransaction: open.transaction.needsEnd ? 1 : 0, bound: isBound ? 1 : 0 };
}

/**
 * The session state last reported to a client. It is kept for clients that asked for such reports
 * by setting the `toldState` flag when they opened the database.
 */
export class ReportedState {
  counts: Counts = { changes: 0n, totalChanges: 0n, lastInsertRowid: 0n };
  #settings: Settings | undefined;
  #hasOwnState = false;

  /** Returns the message that brings the client up to date, or undefined if nothing has changed. */
  update(connection: Connection, counts: Counts): ResponseOf<'sessionState'> | undefined {
    const { settings } = connection;
    const hasOwnState = connection.hasTemporary || connection.hasExtensionState;
    const { changes, lastInsertRowid, totalChanges } = counts;
    const isKnown =
      changes === this.counts.changes &&
      totalChanges === this.counts.totalChanges &&
      lastInsertRowid === this.counts.lastInsertRowid &&
      hasOwnState === this.#hasOwnState &&
      (this.#settings === undefined ? settings.length === 0 : settings === this.#settings);
    if (isKnown) return undefined;
    this.counts = counts;
    this.#settings = settings;
    this.#hasOwnState = hasOwnState;
    const irreplaceable = hasOwnState || settings.some(isOnlyCompiled) ? 1 : 0;
    return {
      kind: 'sessionState',
      changes,
      totalChanges,
      lastInsertRowid,
      irreplaceable,
      settings,
    };
  }
}
