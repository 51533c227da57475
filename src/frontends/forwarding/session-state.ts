import type { ResponseOf } from '../../protocol/responses.ts';

/**
 * The state of a client's SQL connection, apart from any open transaction. See the `sessionState`
 * message.
 */
export type SessionState = Omit<ResponseOf<'sessionState'>, 'kind'> & {
  /** Set if the last statement was a COMMIT that failed and ended its transaction. */
  readonly failedCommit?: FailedCommit;
};

/**
 * The error of a failed COMMIT, as plain data. A retry must get the same error, even if it reaches
 * a different session or server.
 */
export type FailedCommit = readonly [code: number | 'lost' | 'unknown', message: string];

/** The state of a new connection. */
export const newState: SessionState = {
  changes: 0n,
  totalChanges: 0n,
  lastInsertRowid: 0n,
  irreplaceable: 0,
  settings: [],
};

export function haveSameCounts(one: SessionState, other: SessionState): boolean {
  return (
    one.changes === other.changes &&
    one.totalChanges === other.totalChanges &&
    one.lastInsertRowid === other.lastInsertRowid
  );
}
