/**
 * The part of the client that dqlited's own server and command line use, mostly the connections
 * below the public API of index.ts. It is not published, and src/ imports no other internal file.
 */
export { ClusterGuard, openSocket } from './cluster-guard.ts';
export { Connection, handshakeWord } from './connection.ts';
export { refuseNul } from './conversions.ts';
export { DatabaseConnection } from './database-connection.ts';
export {
  Deadline,
  eitherOf,
  errorOfSignal,
  type Limit,
  pause,
  signalOf,
  untilAborted,
} from './deadline.ts';
export { type DialError, type DialStep, dialErrorOf, failedAt } from './dialing/dial-error.ts';
export { Resolver } from './dialing/resolver.ts';
export { knownServersBehind, parsePinnedAddress, serversBehind } from './dialing/shared-names.ts';
export { lookupError, systemLookup } from './dialing/system-lookup.ts';
export { type Effects, effectsOf, effectsOfText } from './effects.ts';
export { ClientError, type ClientErrorCode } from './errors.ts';
export { type FeedLine, type FeedValue, feedLines, type JsonChange } from './feed.ts';
export { connectToLeader, NoServerError, refusedForMs, ServerList } from './leader.ts';
export { type LiveTable, resultLines, resultTables } from './live-results.ts';
export type { ChangesOptions } from './options.ts';
export { notExecuted, partlyExecuted, shouldRetry } from './retry.ts';
export { askRoute } from './route.ts';
export { SessionState } from './session-state.ts';
export {
  connectionError,
  type Dial,
  dialWithLogin,
  dialWithResolver,
  type Login,
  refusalOf,
  useAbstractDial,
  whenReady,
} from './socket.ts';
export { basicAuthorization, type Source } from './subscription.ts';
export { dialWithTls, type TlsDialSettings } from './tls.ts';
export { refusesTls, tlsProblemOf } from './tls-errors.ts';
export { rollBack } from './transaction-probe.ts';
