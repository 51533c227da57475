interface ErrorRow {
  /** The code in the FAILURE response: an SQLite result code, or one that dqlite defines. */
  readonly wire: number;
  /** The message in the FAILURE response. */
  readonly message: string;
  /** The cause of the error and what the client should do about it. Appears in docs/reference/errors.md. */
  readonly doc: string;
}

/**
 * Errors shared with C dqlite. Do not change their codes or messages, not even to fix the grammar:
 * programs may match on them, and test/suites/compat compares them with recordings of C servers.
 */
const errorsOfC = {
  notLeader: {
    wire: 10250,
    message: 'not leader',
    doc: 'The request was not executed. Send it to the leader.',
  },
  leadershipLost: {
    wire: 10506,
    message: 'leadership lost',
    doc: 'The transaction may or may not have been committed, so check before you retry. A request with several statements may have been committed in part.',
  },
  busy: {
    wire: 5,
    message: 'database is locked',
    doc: 'Other writers held the write lock for longer than --busy-timeout. The statement was not executed and can be retried. Earlier statements in the same request remain committed.',
  },
  noDatabase: {
    wire: 12,
    message: 'no database opened',
    doc: 'Send OPEN first. A server also closes the database when it loses leadership.',
  },
  noStatement: {
    wire: 12,
    message: 'no statement with the given id',
    doc: 'The statement was never prepared on this connection, or has been finalized.',
  },
  alreadyOpen: {
    wire: 5,
    message: 'a database for this connection is already open',
    doc: 'A connection can open only one database. Use a separate connection for each.',
  },
  emptyStatement: {
    wire: 0,
    message: 'empty statement',
    doc: 'The SQL contains only whitespace and comments.',
  },
  statementTail: {
    wire: 1,
    message: 'nonempty statement tail',
    doc: 'The SQL contains several statements, but this type of request accepts only one.',
  },
  rowsYielded: {
    wire: 1,
    message: 'rows yielded when none expected for EXEC request',
    doc: 'The statement returns rows. Send it with QUERY or QUERY_SQL.',
  },
  executeFailed: {
    wire: 10,
    message: 'leader exec failed',
    doc: 'The database requested by DUMP exceeds 32 GiB, the most that one message can hold.',
  },
  unrecognizedType: {
    wire: 1005,
    message: 'unrecognized request type',
    doc: 'The protocol does not define this request type.',
  },
  unrecognizedSchema: {
    wire: 1005,
    message: 'unrecognized schema version',
    doc: 'The request type does not support this schema version.',
  },
  unrecognizedSqlSchema: {
    wire: 1,
    message: 'unrecognized schema version',
    doc: 'Like `unrecognizedSchema`, but for PREPARE, EXEC, QUERY, EXEC_SQL and QUERY_SQL.',
  },
  unrecognizedFormat: {
    wire: 1005,
    message: 'unrecognized cluster format',
    doc: 'A CLUSTER request asked for a format other than 0 or 1.',
  },
  badFormatVersion: {
    wire: 15,
    message: 'bad format version',
    doc: 'A DESCRIBE request asked for a format that the server does not know.',
  },
  databaseNotFound: {
    wire: 1002,
    message: 'database does not exists',
    doc: 'A DUMP request named a database that this server does not have.',
  },
  changeInProgress: {
    wire: 5,
    message: 'a configuration change is already in progress',
    doc: 'Retry when the current membership change has completed.',
  },
  serverNotLeader: {
    wire: 10250,
    message: 'server is not the leader',
    doc: 'A membership request arrived during a leadership transfer. Send it to the new leader.',
  },
  serverLeadershipLost: {
    wire: 10506,
    message: 'server has lost leadership',
    doc: 'The leader was deposed during a membership change. Check the list of members before you retry.',
  },
  badServerId: {
    wire: 1,
    message: 'server ID is not valid',
    doc: 'The id is 0, no member has this id, or leadership cannot be transferred to this member.',
  },
  duplicateServerId: {
    wire: 1,
    message: 'server ID already in use',
    doc: 'An ADD request used the id of an existing member.',
  },
  duplicateServerAddress: {
    wire: 1,
    message: 'server address already in use',
    doc: 'An ADD request used the address of an existing member.',
  },
  badServerRole: {
    wire: 1,
    message: 'server role is not valid',
    doc: 'An ASSIGN request named an unknown role or the role that the member already has, or a TRANSFER request named a server that runs with --witness.',
  },
  serverNotFound: {
    wire: 1,
    message: 'Resource not found',
    doc: 'An ASSIGN request named a server that is not a member, or a TRANSFER request found no other voter that could take over.',
  },
  noConnection: {
    wire: 1,
    message: 'no connection to remote server available',
    doc: 'The server was not promoted, because it did not catch up in time.',
  },
  transferFailed: {
    wire: 1,
    message: 'leadership transfer failed',
    doc: 'The target server did not take over within one election timeout.',
  },
} as const satisfies Record<string, ErrorRow>;

/**
 * Errors specific to dqlited. Servers recognize each other's errors by their messages, so a message
 * must not change once it has been released.
 */
const ownErrors = {
  diskFull: {
    wire: 13,
    message: 'no space left on the disks of the cluster',
    doc: 'Too many voters have full disks to commit a write, so nothing was executed. Reads normally still work. Free some space; `dqlited cluster list` shows which servers are affected.',
  },
  databaseFull: {
    wire: 13,
    message: 'the database is full: see --max-database-size',
    doc: 'None of the transaction was stored. Reads, updates, deletes and VACUUM still work.',
  },
  overMaxSize: {
    wire: 13,
    message: 'the database is full: see its max-size setting',
    doc: 'The statement changed nothing, and its transaction is usually rolled back. Reads, deletes and VACUUM [still work](../operations/databases.md#quotas).',
  },
  memoryFull: {
    wire: 13,
    message: 'the memory for changed pages is full: see --memory',
    doc: 'Clients are changing pages faster than the server can write them from its page cache to disk. None of the transaction was stored. Retry after a few seconds, split the transaction, or raise --memory.',
  },
  dropAffectsRows: {
    wire: 1,
    message: 'DROP TABLE would delete or change rows of other tables',
    doc: 'Other tables have foreign keys to the dropped table, so [the statement or its whole transaction was rolled back](compatibility.md#drops-that-affect-other-tables). To keep their rows, run `PRAGMA foreign_keys=OFF` on the same connection, outside a transaction. To run their ON DELETE actions, run `PRAGMA foreign_keys=ON` before the DROP, inside or outside the transaction.',
  },
  notADatabase: {
    wire: 26,
    message: 'the file is not an SQLite database with 4096-byte pages and text in UTF-8',
    doc: 'A LOAD request sent a file in an unsupported format. `dqlited import` converts other page sizes.',
  },
  contentTooLarge: {
    wire: 13,
    message: 'the file is too large for one transaction: see --max-transaction-pages',
    doc: 'Load the data as an SQL script instead.',
  },
  pagesDiffer: {
    wire: 11,
    message: 'the pages received differ from those that were sent',
    doc: 'The digest in a LOAD request does not match the pages received. The database is unchanged.',
  },
  databaseExists: {
    wire: 19,
    message: 'the database exists already',
    doc: 'A request to create, import, copy or restore a database was not allowed to replace an existing one. Choose another name.',
  },
  droppedMeanwhile: {
    wire: 19,
    message:
      'the database has been dropped meanwhile, so nothing was loaded: check who has its name now, and try again',
    doc: 'Another client dropped the target database during an import, copy or restore, and may have created a new one with the same name.',
  },
  noPageAccess: {
    wire: 1,
    message: 'dqlited run needs dqlited on every member',
    doc: 'The member that the message names is a C server. Switch it to dqlited, or remove it.',
  },
  leased: {
    wire: 8,
    message: '"DATABASE" is leased to NAME, so other clients may only read it',
    doc: 'A program under `dqlited run --exclusive` has the sole right to write, so the statement was not executed. Stop all instances of that program, or [share its lease](run.md#one-active-instance).',
  },
  leaseEnded: {
    wire: 8,
    message: 'the lease under which this program was writing has ended',
    doc: 'A program under `dqlited run --exclusive` has lost its sole right to write, and may have been replaced by another instance. Nothing was stored.',
  },
  leaderTooOld: {
    wire: 1,
    message: 'cannot relay, because the leader runs C dqlite',
    doc: 'The server cannot forward this connection to a leader that is a C server. Connect to the leader directly, or transfer leadership.',
  },
  clone: {
    wire: 1,
    message:
      'this server is a clone of another, and serves no requests: run `dqlited status` on it',
    doc: 'The server runs on a copy of a data directory, and its original is running or has newer data.',
  },
  memberUnreachable: {
    wire: 1,
    message: 'the leader cannot reach that member',
    doc: 'The request was for another member, which did not respond.',
  },
  noLeases: {
    wire: 1,
    message: 'dqlited run --exclusive needs dqlited on every member',
    doc: 'A C server would not enforce exclusive writes, so it cannot be a member while `--exclusive` is in use. Switch it to dqlited, or remove it.',
  },
  leasesUnconfirmed: {
    wire: 5,
    message: 'a member must respond once, or be removed, before a lease can be granted',
    doc: '`dqlited run --exclusive` waits until the leader has confirmed that every member supports it.',
  },
  tooManyLeases: {
    wire: 13,
    message: 'too many databases are claimed by dqlited run --exclusive',
    doc: 'All running and waiting instances of `dqlited run --exclusive` together may use 2000 databases. Stop some of them.',
  },
  pageLost: {
    wire: 11,
    message: "a page cannot be read from the leader's disk",
    doc: 'The request needs a page that is damaged on the leader and could not be fetched from another server. See `dqlited status`.',
  },
  openTransaction: {
    wire: 1,
    message: 'a transaction is open: commit it first',
    doc: 'A LOAD request was sent inside a transaction.',
  },
  onlySqlOnFork: {
    wire: 1,
    message: 'a fork takes only SQL: open the database again',
    doc: 'After FORK, which opens a private trial copy of a database, the client sent a request that transfers pages.',
  },
  wrongParameters: {
    wire: 25,
    message: 'wrong parameters',
    doc: 'There are too many or too few parameters, or one cannot be decoded. The statement was not executed.',
  },
  textWithNul: {
    wire: 1,
    message: 'a string contains a NUL character, at which the protocol would truncate it',
    doc: 'The SQL, a name or a parameter contains a NUL character. Nothing was executed. To store such a string, bind it as a blob and write `CAST(? AS TEXT)`.',
  },
  badDatabaseName: {
    wire: 14,
    message: 'a database needs a name other than "" and ":memory:"',
    doc: 'SQLite uses these names for temporary databases, which cannot be replicated.',
  },
  reservedDatabaseName: {
    wire: 14,
    message:
      'this name is reserved for the settings of databases or the commit ledger, or for leases or usage',
    doc: 'The reserved names are `.dqlited-settings`, `.dqlited-commits`, `.dqlited-leases` and `.dqlited-usage`.',
  },
  badUsageBatch: {
    wire: 1,
    message: 'the batch of usage counts is malformed',
    doc: 'An ADD_USAGE request does not have the form that members send.',
  },
  noUsageMeter: {
    wire: 1,
    message: 'usage is not metered while a database has the reserved name .dqlited-usage',
    doc: 'Move that database with `dqlited database rename`. Until then, the members keep the counts for `dqlited database usage` in memory.',
  },
  noLimits: {
    wire: 1,
    message: 'a member runs a release that would ignore revocations, max-size and access',
    doc: 'Revoking tokens and setting `max-size` or `access` require that every member enforces them. Upgrade the members that the message names. While these features are in use, adding an older server fails too.',
  },
  badUsageQuery: {
    wire: 1,
    message: 'cannot list the databases',
    doc: 'The query of a USAGE request is malformed.',
  },
  badSetting: {
    wire: 1,
    message: 'no such setting or value',
    doc: 'A CHANGE_SETTING request named a setting or value that this server does not know.',
  },
  databaseNameTooLong: {
    wire: 14,
    message: 'a database name cannot be longer than 504 bytes',
    doc: 'Choose a shorter name.',
  },
  tlsNeeded: {
    wire: 23,
    message: 'this server takes only connections with TLS',
    doc: 'The server has a certificate and is not running with `--tls optional`. It closes the connection. Configure the client for TLS.',
  },
  certificateNeeded: {
    wire: 23,
    message: 'this server needs a certificate from its clients',
    doc: 'The client presented no certificate signed by a CA in --tls-ca, or an expired one. The server closes the connection.',
  },
  mayNotEnter: {
    wire: 23,
    message: 'NAME has no entry in the access file of this server',
    doc: 'NAME is the common name in the client certificate, or `nobody` if there is no certificate. The server closes the connection.',
  },
  passwordEnded: {
    wire: 23,
    message: 'the password of NAME was changed: log in again',
    doc: 'The server closes the connection.',
  },
  wrongLogin: {
    wire: 23,
    message: 'wrong name or password',
    doc: 'The access file has no user with this name and password.',
  },
  wrongToken: {
    wire: 23,
    message: 'the token was rejected',
    doc: 'The token was not signed by a key in --jwt-key-file, has expired, or has a malformed claim.',
  },
  tokenEnded: {
    wire: 23,
    message: 'the token has expired, or its key was removed',
    doc: 'The server closes the connection and rolls back its transaction.',
  },
  tokenRevoked: {
    wire: 23,
    message: 'the token was revoked',
    doc: 'After the token was issued, the tokens of its holder or database were [revoked](security.md#revocation), or the database was dropped. An open transaction is rolled back.',
  },
  suspended: {
    wire: 23,
    message: 'the database "DATABASE" is suspended: its access setting is none',
    doc: "Only an administrator's commands can use the database. An open transaction is rolled back.",
  },
  tooManyLogins: {
    wire: 5,
    message: 'too many wrong passwords: try again in a few seconds',
    doc: 'Logins are being throttled after repeated wrong passwords. Users who have logged in recently are exempt.',
  },
  mayNotOpen: {
    wire: 23,
    message: 'NAME may not open "DATABASE"',
    doc: 'The access file does not permit this OPEN or DUMP. If access to a database is revoked while it is open, the server also closes the connection.',
  },
  mayOnlyRead: {
    wire: 8,
    message: 'NAME may only read "DATABASE"',
    doc: 'The user has read-only access, and the statement writes or the database does not exist yet. Nothing was executed. A transaction whose write permission is revoked is rolled back.',
  },
  mayNotCommitPages: {
    wire: 8,
    message: 'NAME needs the permission "pages" to write to "DATABASE" through dqlited run',
    doc: 'Committing raw pages is [a permission of its own](run.md#permissions). Nothing was stored.',
  },
  mayNotEditSchema: {
    wire: 23,
    message: 'this edit of the schema needs the permission "pages"',
    doc: 'See [Permissions](security.md#permissions). The statement changed nothing.',
  },
  mayNotChangeCluster: {
    wire: 23,
    message: 'NAME may not change the cluster',
    doc: 'ADD, ASSIGN, REMOVE, TRANSFER and WEIGHT require `admin` or `server` rights in the access file.',
  },
  mayNotChangeSettings: {
    wire: 23,
    message: 'NAME may not change the settings of a database: only administrators may',
    doc: 'Changing a default for all databases requires `admin` or `server` rights in the access file.',
  },
  mayNotManage: {
    wire: 23,
    message: 'NAME may not manage "DATABASE"',
    doc: 'The request needs the permission `manage` on the database. Examples are dropping it, changing its settings and revoking its tokens.',
  },
  mayNotRevokeHolders: {
    wire: 23,
    message: "NAME may not revoke a holder's tokens: only administrators may",
    doc: 'REVOKE with the scope `holder` requires `admin` or `server` rights in the access file.',
  },
  mayNotSpeakRaft: {
    wire: 23,
    message: 'NAME is not authorized to act as a server',
    doc: 'Requests between servers, such as CONNECT, require `server` rights in the access file. The server closes the connection.',
  },
  memberNeedsCertificate: {
    wire: 23,
    message:
      'this server requires logins, so it admits no member without a certificate: give all servers certificates (`dqlited cert init`), or start them with --insecure',
    doc: 'An ADD or JOIN request was refused, because a member receives all data. Under `--tls optional`, send the request with a certificate or a password.',
  },
  noDescriptors: {
    wire: 14,
    message: 'too many connections: the server is at its limit on open files',
    doc: 'Connect again later, or raise `LimitNOFILE`.',
  },
  tooManyConnections: {
    wire: 14,
    message: 'too many connections: see --max-connections',
    doc: 'Close other connections, or raise the limit.',
  },
  connectionsReserved: {
    wire: 14,
    message: 'too many connections: the rest of --max-connections is reserved for other databases',
    doc: 'Close connections to this database, or raise the limit.',
  },
  tooManyToDatabase: {
    wire: 14,
    message: 'too many connections: see the database setting max-connections',
    doc: 'Close connections to this database, or raise the setting.',
  },
  tooManyDatabases: {
    wire: 14,
    message: 'too many databases: see --max-databases',
    doc: 'The write would have created a new database, and was not executed. Drop other databases, or raise the limit.',
  },
  messageTooLarge: {
    wire: 18,
    message: 'the message is too large',
    doc: 'The limit is --max-message-size, or 4096 bytes until a database is open. Nothing was executed, and the server closes the connection.',
  },
  clientMemoryFull: {
    wire: 7,
    message:
      'the memory for clients is used up, and this connection holds the most of it: see --max-client-memory',
    doc: 'The request was not executed. If it had not been received in full, the server closes the connection.',
  },
  tooManyStatements: {
    wire: 7,
    message: 'too many prepared statements on this connection: see --max-statements',
    doc: 'Finalize the statements that you no longer need.',
  },
  transactionExpired: {
    wire: 516,
    message:
      'transaction rolled back because it was idle for too long: see --idle-transaction-timeout',
    doc: 'None of the transaction was stored. Every statement fails with this error until the client [ends the transaction](../guides/transactions.md#when-a-transaction-fails).',
  },
  transactionKilled: {
    wire: 516,
    message: 'transaction rolled back by an operator',
    doc: 'Like `transactionExpired`, but the transaction was aborted with `dqlited kill` or from the console.',
  },
  notRepeated: {
    wire: 516,
    message: 'rolled back on the way to an SQL thread, run it again',
    doc: 'The server moved a long transaction to a worker thread by [running it again](compatibility.md#statements-that-run-again), and the second run failed or gave different results. Nothing was stored. Send ROLLBACK and retry on the same connection, where the next transaction needs no move.',
  },
  // This error uses code 1 (SQLITE_ERROR) rather than 516 (SQLITE_ABORT_ROLLBACK), because some
  // drivers assume that 516 ends the transaction and would then skip the COMMIT or ROLLBACK.
  transactionAborted: {
    wire: 1,
    message: 'the transaction was rolled back after an error, end it with ROLLBACK',
    doc: 'An earlier statement hit a limit or was interrupted, which rolled back the transaction. The current statement was not executed.',
  },
  // go-dqlite discards a connection on code 12, and `database/sql` retries on another.
  transactionAbandoned: {
    wire: 12,
    message:
      'the transaction was rolled back when its COMMIT or script failed, end it with ROLLBACK',
    doc: "A go-dqlite connection was reused while still in a failed transaction, so the statement was not executed. Go's `database/sql` [handles this error](transactions.md#what-drivers-need) by retrying on another pooled connection.",
  },
  outcomeUnknown: {
    wire: 10,
    message: 'the statement may have been executed, check the data before you retry it',
    doc: 'Replaces `leadershipLost` [for go-dqlite](transactions.md#what-drivers-need), which would send the statement again.',
  },
  queryStalled: {
    wire: 9,
    message:
      'query abandoned because its rows were not read for too long: see --query-stall-timeout',
    doc: 'Read the rows sooner, or raise the limit.',
  },
  tooDeep: {
    wire: 1,
    message: 'the statement is nested too deeply',
    doc: 'SQLite may have rolled back the open transaction.',
  },
  returningTooLarge: {
    wire: 18,
    message:
      'the result of RETURNING is too large, and nothing was changed: see --max-returning-size',
    doc: 'Return fewer rows, or raise the limit.',
  },
  statementTooLong: {
    wire: 18,
    message: 'the SQL statement is too long: see --max-statement-size',
    doc: 'Bind large values as parameters, or split the statement.',
  },
  valueTooLarge: {
    wire: 18,
    message: 'string or blob too big: see --max-value-size',
    doc: 'The limit also applies to whole rows and to intermediate values. The statement changed nothing.',
  },
  transactionTooLarge: {
    wire: 13,
    message: 'the transaction changes too many pages: see --max-transaction-pages',
    doc: 'The transaction, or its last statement, was rolled back. Split the work into several transactions.',
  },
  tooLargeForMembers: {
    wire: 13,
    message:
      'the transaction changes more than 480 MiB, and a member of the cluster does not support that: see "large transactions" in docs/operations/running.md',
    doc: 'One of the members is a C server, or has not reported its version yet. None of the transaction was stored.',
  },
  memoryLimit: {
    wire: 7,
    message: 'out of memory: the server is near its limit, see --memory-limit',
    doc: 'The request was not executed, or its statement failed. SQLite may have rolled back the open transaction. Retry later, use smaller values, or raise the limit.',
  },
  temporaryMemoryFull: {
    wire: 7,
    message:
      'out of memory for sorting, temporary tables and long values: see --max-temporary-size',
    doc: 'The limit is shared by all running statements, but only this one failed. SQLite may have rolled back the open transaction.',
  },
  temporaryDiskFull: {
    wire: 13,
    message:
      'the disk has no room for what this statement needs while it runs: make space in the data directory of the leader',
    doc: 'Only this statement failed, and it changed nothing.',
  },
  engineFull: {
    wire: 7,
    message: 'out of memory: SQLite can use 2 GiB',
    doc: "SQLite's working memory for statements and values is exhausted, and no setting raises the limit. The size of the databases does not matter. Use smaller values or smaller transactions.",
  },
  engineRestarted: {
    wire: 10,
    message: 'the SQL engine was restarted: open the database again',
    doc: 'SQLite had an internal failure. Open transactions were rolled back; committed data is not affected.',
  },
  sessionFailed: {
    wire: 2,
    message: 'internal error in this session, which the server has closed: its log has the details',
    doc: 'This is a bug in dqlited; please report it. The request committed nothing, and any open transaction was rolled back.',
  },
  stateMachineStopped: {
    wire: 10,
    message: 'this server no longer serves databases: its log says why',
    doc: 'The server failed to apply a committed entry, or its databases have diverged from those of the others.',
  },
  statementTimeout: {
    wire: 9,
    message:
      'interrupted: the statement ran for longer than --statement-timeout: see "dqlited settings"',
    doc: 'If the statement was a write, it changed nothing. SQLite may have rolled back the open transaction. Make the statement faster, or [raise the limit](../operations/running.md#large-transactions) on the leader.',
  },
  databaseTimeout: {
    wire: 9,
    message:
      "interrupted: the statement ran for longer than the database's statement-timeout setting",
    doc: 'Like `statementTimeout`, but the limit is [that of the database](../operations/databases.md#quotas).',
  },
  threadsBusy: {
    wire: 5,
    message: 'too many long statements are running: see --sql-threads',
    doc: 'No SQL thread became free within --statement-timeout. Nothing was executed, so you can retry. `dqlited top` shows what is running.',
  },
  interrupted: {
    wire: 9,
    message: 'interrupted',
    doc: 'The client or an operator canceled the statement, or the server lost leadership while it was sending rows.',
  },
  lastVoter: {
    wire: 1,
    message:
      'the only voter can be neither removed nor demoted: add or promote another voter first',
    doc: 'This error is also returned if the change would leave only witnesses as voters.',
  },
  noMajorityLeft: {
    wire: 1,
    message: 'no majority would be left',
    doc: 'After this REMOVE or ASSIGN, too few voters would be available to form a quorum. `--force` makes the change anyway.',
  },
} as const satisfies Record<string, ErrorRow>;

/**
 * Every error that the server itself returns to clients. SQLite's errors are not listed, because
 * their codes and messages are passed through unchanged.
 */
export const errorTable = { ...errorsOfC, ...ownErrors };

/** SQLITE_ABORT_ROLLBACK: the server rolled the transaction back on its own initiative. */
export const abortCode = errorTable.transactionKilled.wire;

/** SQLITE_BUSY_SNAPSHOT: the transaction conflicted with another one and must be retried. */
export const conflictCode = 517;

/** Identifies an entry of the error table. Compare errors by this name, not by their message. */
export type ErrorName = keyof typeof errorTable;

const errorNames = Object.keys(errorTable) as ErrorName[];

/**
 * Identifies an error that a server has sent, since the protocol carries only its code and message.
 * Returns undefined for SQLite's own errors. If one message begins with another, the table must list
 * the longer one first.
 */
export function errorNameOf(wire: number | undefined, message: string): ErrorName | undefined {
  return errorNames.find((name) => {
    if (errorTable[name].wire !== wire) return false;
    const [start = '', ...others] = errorTable[name].message.split(/NAME|DATABASE/);
    return message.startsWith(start) && others.every((part) => message.includes(part));
  });
}

/** Renders the error table as Markdown for docs/reference/errors.md. */
export function describeErrors(): string {
  const lines = Object.entries<ErrorRow>(errorTable).map(
    ([name, { wire, message, doc }]) => `| \`${name}\` | ${wire} | ${message} | ${doc} |`,
  );
  return ['| name | code | message | cause and remedy |', '|---|---|---|---|', ...lines].join('\n');
}
