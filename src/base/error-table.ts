interface ErrorRow {
  /** The code in the FAILURE response: one of SQLite's result codes, or one of dqlite's own. */
  readonly wire: number;
  /** The text in the FAILURE response. */
  readonly message: string;
  /** When a client gets this error, and what to do then. Printed into docs/errors.md. */
  readonly doc: string;
}

/**
 * Errors that C dqlite has too. Do not change their codes and texts, not even the spelling mistake: programs may compare
 * them, and the tests in test/compat compare them with recordings of C servers.
 */
const errorsOfC = {
  notLeader: {
    wire: 10250,
    message: 'not leader',
    doc: 'The request was certainly not executed: send it to the leader.',
  },
  leadershipLost: {
    wire: 10506,
    message: 'leadership lost',
    doc: 'The transaction may or may not be committed: read before you write again. Also for a text of which some statements are committed, when the server cannot go on with the rest.',
  },
  busy: {
    wire: 5,
    message: 'database is locked',
    doc: 'Others held the write lock for longer than --busy-timeout. The statement was not executed: try again. Earlier statements of its text stay committed.',
  },
  noDatabase: {
    wire: 12,
    message: 'no database opened',
    doc: 'Send OPEN first. A server also closes the database when it loses leadership.',
  },
  noStatement: {
    wire: 12,
    message: 'no statement with the given id',
    doc: 'This connection has never prepared it, or has finalized it.',
  },
  alreadyOpen: {
    wire: 5,
    message: 'a database for this connection is already open',
    doc: 'Use another connection for another database.',
  },
  emptyStatement: {
    wire: 0,
    message: 'empty statement',
    doc: 'The SQL text holds only blanks and comments.',
  },
  statementTail: {
    wire: 1,
    message: 'nonempty statement tail',
    doc: 'The SQL text holds several statements, and this request takes only one.',
  },
  rowsYielded: {
    wire: 1,
    message: 'rows yielded when none expected for EXEC request',
    doc: 'Use QUERY or QUERY_SQL.',
  },
  executeFailed: {
    wire: 10,
    message: 'leader exec failed',
    doc: 'DUMP of a database that is too large for one message.',
  },
  unrecognizedType: {
    wire: 1005,
    message: 'unrecognized request type',
    doc: 'The protocol has no request of this type.',
  },
  unrecognizedSchema: {
    wire: 1005,
    message: 'unrecognized schema version',
    doc: 'This type of request has no such schema version.',
  },
  unrecognizedSqlSchema: {
    wire: 1,
    message: 'unrecognized schema version',
    doc: 'The same for PREPARE, EXEC, QUERY, EXEC_SQL and QUERY_SQL.',
  },
  unrecognizedFormat: {
    wire: 1005,
    message: 'unrecognized cluster format',
    doc: 'CLUSTER with a format other than 0 and 1.',
  },
  badFormatVersion: {
    wire: 15,
    message: 'bad format version',
    doc: 'DESCRIBE with a format other than 0.',
  },
  databaseNotFound: {
    wire: 1002,
    message: 'database does not exists',
    doc: 'DUMP of a database that this server does not have.',
  },
  changeInProgress: {
    wire: 5,
    message: 'a configuration change is already in progress',
    doc: 'Try again when that change is done.',
  },
  serverNotLeader: {
    wire: 10250,
    message: 'server is not the leader',
    doc: 'A membership request during a leadership transfer. Send it to the new leader.',
  },
  serverLeadershipLost: {
    wire: 10506,
    message: 'server has lost leadership',
    doc: 'During a membership change. Look at the members before you try again.',
  },
  badServerId: {
    wire: 1,
    message: 'server ID is not valid',
    doc: 'The id is 0, no member has this id, or leadership cannot be transferred to this member.',
  },
  duplicateServerId: {
    wire: 1,
    message: 'server ID already in use',
    doc: 'ADD with the id of a member.',
  },
  duplicateServerAddress: {
    wire: 1,
    message: 'server address already in use',
    doc: 'ADD with the address of a member.',
  },
  badServerRole: {
    wire: 1,
    message: 'server role is not valid',
    doc: 'ASSIGN of a role that does not exist, or that the member already has. TRANSFER to a witness.',
  },
  serverNotFound: {
    wire: 1,
    message: 'Resource not found',
    doc: 'ASSIGN for a server that is no member, or TRANSFER when no other voter can take over.',
  },
  noConnection: {
    wire: 1,
    message: 'no connection to remote server available',
    doc: 'A server was not promoted, because it did not catch up in time.',
  },
  transferFailed: {
    wire: 1,
    message: 'leadership transfer failed',
    doc: 'The chosen server did not take over within one election timeout.',
  },
} as const satisfies Record<string, ErrorRow>;

/** Errors that only dqlited has. Their texts may be improved. */
const ownErrors = {
  diskFull: {
    wire: 13,
    message: 'no space left on the disks of the cluster',
    doc: 'Too many voters are full to commit a write. Reads still work, unless a new leader needs a full voter to catch up. Nothing was executed: make space (`dqlited cluster list` shows where).',
  },
  databaseFull: {
    wire: 13,
    message: 'the database is full: see --max-database-size',
    doc: 'Nothing of the transaction is stored. Reads, changes, deletions and VACUUM still work.',
  },
  memoryFull: {
    wire: 13,
    message: 'the memory for changed pages is full: see --memory',
    doc: 'Too many pages have changed since the last checkpoint. Nothing of the transaction is stored. Try again after some seconds, divide it, or raise the limit.',
  },
  notADatabase: {
    wire: 26,
    message: 'the file is not an SQLite database with pages of 4096 bytes and texts in UTF-8',
    doc: 'LOAD of another file. `dqlited import` changes the size of the pages.',
  },
  contentTooLarge: {
    wire: 13,
    message: 'the file is too large for one transaction: see --max-transaction-pages',
    doc: 'Load it as SQL.',
  },
  pagesDiffer: {
    wire: 11,
    message: 'the pages that have arrived are not those that were sent',
    doc: 'LOAD with a wrong digest. The database stays as it was.',
  },
  databaseExists: {
    wire: 19,
    message: 'the database exists already',
    doc: 'LOAD with `onlyNew` into a database that somebody has written to.',
  },
  openTransaction: {
    wire: 1,
    message: 'a transaction is open: commit it first',
    doc: 'LOAD inside a transaction.',
  },
  wrongParameters: {
    wire: 25,
    message: 'wrong parameters',
    doc: 'Too many, too few, or one that cannot be decoded. The text says how many the statement expects. It was not executed.',
  },
  textWithNul: {
    wire: 1,
    message: 'a text holds a NUL character, where the protocol would cut it',
    doc: 'In the SQL text, a name or a parameter. Send such a parameter as a blob: `CAST(? AS TEXT)` stores it as a text. Nothing was executed.',
  },
  badDatabaseName: {
    wire: 14,
    message: 'a database needs a name other than "" and ":memory:"',
    doc: 'SQLite uses these names for temporary databases, which cannot be replicated.',
  },
  reservedDatabaseName: {
    wire: 14,
    message: 'this name is reserved for the settings of databases',
    doc: 'OPEN of `.dqlited-settings`.',
  },
  badSetting: {
    wire: 1,
    message: 'no such setting or value',
    doc: 'CHANGE_SETTING with one that this server does not know.',
  },
  databaseNameTooLong: {
    wire: 14,
    message: 'the name of a database has 504 bytes at most',
    doc: 'OPEN with a longer name, which C servers could not hold.',
  },
  tlsNeeded: {
    wire: 23,
    message: 'this server takes only connections with TLS',
    doc: 'The server has a certificate, and no `--tls optional`. Give the client one, too. The server closes the connection.',
  },
  certificateNeeded: {
    wire: 23,
    message: 'this server needs a certificate from its clients',
    doc: 'The client has none of a CA in --tls-ca, or an expired one; the text says which. The server closes the connection.',
  },
  mayNotEnter: {
    wire: 23,
    message: 'NAME has no entry in the access file of this server',
    doc: 'NAME is the common name of the certificate, or `nobody` without one. The server closes the connection.',
  },
  passwordEnded: {
    wire: 23,
    message: 'the password of NAME was changed: log in again',
    doc: 'The access file has another password for this user than the one with which the connection logged in. The server closes the connection.',
  },
  wrongLogin: {
    wire: 23,
    message: 'wrong name or password',
    doc: 'The access file has no such login. The answer takes a second.',
  },
  wrongToken: {
    wire: 23,
    message: 'the token is refused',
    doc: 'The text also says why: no key of --jwt-key-file has signed the token, it has expired, or a claim has the wrong form.',
  },
  tokenEnded: {
    wire: 23,
    message: 'the token has expired, or its key was removed',
    doc: 'Since the login. The server closes the connection, and rolls back its transaction.',
  },
  tooManyLogins: {
    wire: 5,
    message: 'too many wrong passwords: try again in some seconds',
    doc: 'Somebody tries passwords, and others have to wait. Users who have logged in lately do not.',
  },
  mayNotOpen: {
    wire: 23,
    message: 'NAME may not open "DATABASE"',
    doc: 'OPEN or DUMP without a right in the access file. When the right to an open database is taken away, the server also closes the connection.',
  },
  mayOnlyRead: {
    wire: 8,
    message: 'NAME may only read "DATABASE"',
    doc: 'SQLite does not call the statement read-only, or the database does not exist yet. Nothing was executed. A transaction that loses the right to write is rolled back.',
  },
  mayNotChangeCluster: {
    wire: 23,
    message: 'NAME may not change the cluster',
    doc: 'ADD, ASSIGN, REMOVE, TRANSFER or WEIGHT from a client that is neither `admin` nor `server` in the access file.',
  },
  mayNotChangeSettings: {
    wire: 23,
    message: 'NAME may not change the settings of a database: only administrators may',
    doc: 'CHANGE_SETTING from such a client.',
  },
  mayNotSpeakRaft: {
    wire: 23,
    message: 'NAME may not speak as a server',
    doc: 'A request of servers, such as CONNECT, from a client that is not `server` in the access file. The server closes the connection.',
  },
  tooManyConnections: {
    wire: 14,
    message: 'too many connections: see --max-connections',
    doc: 'OPEN is refused. Close other connections, or raise the limit.',
  },
  tooManyDatabases: {
    wire: 14,
    message: 'too many databases: see --max-databases',
    doc: 'The first write to a new database was not executed. Drop others, or raise the limit.',
  },
  messageTooLarge: {
    wire: 18,
    message: 'the message is too large',
    doc: 'Above --max-message-size, or 4096 bytes before a database is open. The text gives size and limit. Nothing was executed, and the server closes the connection.',
  },
  clientMemoryFull: {
    wire: 7,
    message:
      'the memory for clients is used up, and this connection holds the most of it: see --max-client-memory',
    doc: 'The request was not executed. If it had not arrived completely, the server closes the connection.',
  },
  tooManyStatements: {
    wire: 7,
    message: 'too many prepared statements on this connection: see --max-statements',
    doc: 'Finalize some.',
  },
  transactionExpired: {
    wire: 516,
    message:
      'transaction rolled back because it was idle for too long: see --idle-transaction-timeout',
    doc: 'Nothing of the transaction is stored. Statements get this error until the client [ends it](transactions.md#when-a-transaction-fails).',
  },
  transactionKilled: {
    wire: 516,
    message: 'transaction rolled back by an operator',
    doc: 'The same, after `dqlited kill` or the console has ended it.',
  },
  notRepeated: {
    wire: 516,
    message: 'rolled back on the way to an SQL thread, run it again',
    doc: 'The [repetition](compatibility.md#statements-that-run-again) has failed or given other results; the text says why. Nothing of the transaction is stored, and statements get this error until the client ends it. The next transaction of this connection begins on a thread.',
  },
  // Not 516: some drivers take that for the end of the transaction, and would skip the COMMIT or ROLLBACK.
  transactionAborted: {
    wire: 1,
    message: 'the transaction was rolled back after an error, end it with ROLLBACK',
    doc: 'An earlier statement ran into a limit or was interrupted, and took its transaction with it; the text repeats that error. The statement was not executed.',
  },
  queryStalled: {
    wire: 9,
    message:
      'query abandoned because its rows were not read for too long: see --query-stall-timeout',
    doc: 'An open query keeps old pages in memory.',
  },
  tooDeep: {
    wire: 1,
    message: 'the statement goes too deep',
    doc: 'The text says what is nested. If SQLite notices it only while the statement runs, it may have rolled back the open transaction.',
  },
  returningTooLarge: {
    wire: 18,
    message:
      'the rows of RETURNING are too large, and nothing was changed: see --max-returning-size',
    doc: 'The server keeps them in memory until the write is committed.',
  },
  statementTooLong: {
    wire: 18,
    message: 'the SQL statement is too long: see --max-statement-size',
    doc: 'Send values as parameters, or make several statements.',
  },
  valueTooLarge: {
    wire: 18,
    message: 'string or blob too big: see --max-value-size',
    doc: 'Also for a row, or a value in the middle of the statement, which has changed nothing.',
  },
  transactionTooLarge: {
    wire: 13,
    message: 'the transaction changes too many pages: see --max-transaction-pages',
    doc: 'The transaction or its last statement was rolled back: write in several transactions.',
  },
  tooLargeForMembers: {
    wire: 13,
    message:
      'the transaction changes more than 480 MiB, and a member of the cluster cannot take that: see "large transactions" in docs/operations.md',
    doc: 'A member is a C server or an older dqlited, or has not told its version yet. Nothing of the transaction is stored.',
  },
  memoryLimit: {
    wire: 7,
    message: 'out of memory: the server is near its limit, see --memory-limit',
    doc: 'The request waited five seconds for memory and was not executed, or its statement needed more than was left and has failed. SQLite may have rolled back the open transaction. Try again later, use smaller values, or raise the limit.',
  },
  temporaryMemoryFull: {
    wire: 7,
    message:
      'out of memory for sorting, temporary tables and long values: see --max-temporary-size',
    doc: 'The limit is for all running statements together. Only this one has failed. SQLite may have rolled back the open transaction.',
  },
  temporaryDiskFull: {
    wire: 13,
    message:
      'the disk has no room for what this statement needs while it runs: make space in the data directory of the leader',
    doc: 'What does not fit in memory goes into a file, which leaves a tenth of the free space. Only this statement has failed, and it has changed nothing.',
  },
  engineFull: {
    wire: 7,
    message: 'out of memory: SQLite can use 2 GiB',
    doc: 'The databases do not count, and no setting raises it: use smaller values or transactions.',
  },
  engineRestarted: {
    wire: 10,
    message: 'the SQL engine was restarted: open the database again',
    doc: 'SQLite failed inside. Open transactions were rolled back; committed data is not affected.',
  },
  sessionFailed: {
    wire: 2,
    message: 'internal error in this session, which the server has closed: its log has the details',
    doc: 'A bug of dqlited: please report it. The request has committed nothing, and an open transaction was rolled back. Other clients are not affected.',
  },
  stateMachineStopped: {
    wire: 10,
    message: 'this server serves no databases any more: its log says why',
    doc: 'It could not apply a committed entry, or its databases differ from the others. It leads, and no other server can yet.',
  },
  statementTimeout: {
    wire: 9,
    message:
      'interrupted: the statement ran for longer than --statement-timeout: see "dqlited settings"',
    doc: 'A write has changed nothing. SQLite may have rolled back the open transaction. Make the statement faster, or [raise the limit](operations.md#large-transactions) on the leader.',
  },
  threadsBusy: {
    wire: 5,
    message: 'too many long statements run at the same time: see --sql-threads',
    doc: 'No thread was free for as long as --statement-timeout. Nothing was executed: try again. `dqlited top` shows what runs.',
  },
  interrupted: {
    wire: 9,
    message: 'interrupted',
    doc: 'The client or an operator has ended the statement, or the server lost leadership while it sent the rows.',
  },
  lastVoter: {
    wire: 1,
    message:
      'the only voter can be neither removed nor demoted: add or promote another voter first',
    doc: 'Also when witnesses would be the only voters.',
  },
  noMajorityLeft: {
    wire: 1,
    message: 'no majority would be left',
    doc: 'After this REMOVE or ASSIGN too few voters would be ready to commit; the text names the others. `--force` makes the change anyway.',
  },
} as const satisfies Record<string, ErrorRow>;

/**
 * Every error that a server itself gives to clients. Errors of SQLite are not in this table: their codes and texts go to
 * the client unchanged.
 */
export const errorTable = { ...errorsOfC, ...ownErrors };

/** SQLITE_ABORT_ROLLBACK: the server has rolled back a transaction by its own decision. */
export const abortCode = errorTable.transactionKilled.wire;

/** SQLITE_BUSY_SNAPSHOT: a transaction has conflicted with another one, and has to run again. */
export const conflictCode = 517;

/** Names one row of the error table. Compare this name, never the text. */
export type ErrorName = keyof typeof errorTable;

/** The table as Markdown, for docs/errors.md. */
export function describeErrors(): string {
  const lines = Object.entries<ErrorRow>(errorTable).map(
    ([name, { wire, message, doc }]) => `| \`${name}\` | ${wire} | ${message} | ${doc} |`,
  );
  return ['| name | code | text | when, and what to do |', '|---|---|---|---|', ...lines].join(
    '\n',
  );
}
