/**
 * The part of the client that dqlited's own commands use, below the public API of index.ts. It is
 * not published, and the other areas import no other internal file.
 */
export { DatabaseConnection } from './database-connection.ts';
export { type Effects, effectsOf, effectsOfText } from './effects.ts';
export { type FeedLine, type FeedValue, feedLines, type JsonChange } from './feed.ts';
export { LeaderPool } from './leader-pool.ts';
export { type LiveTable, resultLines, resultTables } from './live-results.ts';
export { fetchFinalTotals, fetchSettings, fetchUsage, manage, revokeTokens } from './management.ts';
export type { ChangesOptions } from './options.ts';
export { notExecuted, partlyExecuted, shouldRetry } from './retry.ts';
export { SessionState } from './session-state.ts';
export { signToken } from './sign-token.ts';
export { basicAuthorization, connected, linesOf, type Source } from './subscription.ts';
export { rollBack } from './transaction-probe.ts';
