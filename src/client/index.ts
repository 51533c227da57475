/**
 * The public API of the client library (see docs/guides/client.md). The package's type declarations are
 * generated from the files referenced here, so those files must export only public API.
 */

export type { DatabaseUsage, UsageTotals } from '../protocol/database-usage.ts';
export {
  BusyError,
  ClientError,
  type ClientErrorCode,
  ConnectionError,
  InterruptedError,
  MisuseError,
  NoLeaderError,
  SqlError,
  SubscriptionError,
} from '../wire/client-error.ts';
export type { TlsOptions } from '../wire/tls-options.ts';
export { Cluster, connectCluster } from './cluster.ts';
export type {
  AnyTables,
  Change,
  Commit,
  CommitPart,
  RawText,
  RowChange,
  SchemaChange,
} from './commit.ts';
export { connect, Database } from './database.ts';
export type { RequestMessage } from './diagnostics.ts';
export { knexClient } from './knex-client.ts';
export { type LibsqlClient, libsqlClient } from './libsql-client.ts';
export type {
  CallOptions,
  ChangesOptions,
  ClusterOptions,
  ConnectOptions,
  DatabaseEvents,
  SubscriptionOptions,
  TransactionOptions,
} from './options.ts';
export type { ReservedSession } from './reserved-session.ts';
export type { Row, Rows } from './rows.ts';
export { signToken, type TokenOptions } from './sign-token.ts';
export { type Sql, type SqlPart, sql } from './sql.ts';
export type { RunResult, Statement } from './statement.ts';
export type { Transaction } from './transaction.ts';
export type { ColumnValue, Integers, Parameter, Parameters, Result } from './values.ts';
