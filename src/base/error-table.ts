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
    doc: 'This server is not the leader. The request was certainly not executed: send it to the leader.',
  },
  leadershipLost: {
    wire: 10506,
    message: 'leadership lost',
    doc: 'The server lost leadership before it knew that the transaction was committed. The transaction may or may not be in the database: read before you write again. A text with several statements also gets this error when a part of it is committed, and the server cannot go on with the rest.',
  },
  busy: {
    wire: 5,
    message: 'database is locked',
    doc: 'Other sessions held the write lock for longer than --busy-timeout. The statement was not executed: try again. Statements before it in the same text stay committed.',
  },
  noDatabase: {
    wire: 12,
    message: 'no database opened',
    doc: 'This connection has not opened a database, or the server closed the database when it lost leadership. Send OPEN first.',
  },
  noStatement: {
    wire: 12,
    message: 'no statement with the given id',
    doc: 'This connection has no compiled statement with this id, or has finalized it.',
  },
  alreadyOpen: {
    wire: 5,
    message: 'a database for this connection is already open',
    doc: 'OPEN was sent a second time. Use another connection for another database.',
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
    doc: 'EXEC and EXEC_SQL take only statements that return no rows. Use QUERY or QUERY_SQL.',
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
    doc: 'PREPARE, EXEC, QUERY, EXEC_SQL or QUERY_SQL with a schema version that does not exist.',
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
    doc: 'The cluster makes one membership change at a time. Try again when the other change is done.',
  },
  serverNotLeader: {
    wire: 10250,
    message: 'server is not the leader',
    doc: 'A membership request during a leadership transfer. Send it to the new leader.',
  },
  serverLeadershipLost: {
    wire: 10506,
    message: 'server has lost leadership',
    doc: 'The server lost leadership during a membership change. Look at the members before you try again.',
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
    doc: 'The server could not be promoted, because it did not catch up with the log in time.',
  },
  transferFailed: {
    wire: 1,
    message: 'leadership transfer failed',
    doc: 'The chosen server did not take over leadership within one election timeout.',
  },
} as const satisfies Record<string, ErrorRow>;

/** Errors that only dqlited has. Their texts may be improved. */
const ownErrors = {
  diskFull: {
    wire: 13,
    message: 'no space left on the disks of the cluster',
    doc: 'The disks of so many voters are full that no write can be committed. Reads still work. Nothing was executed: make space (`dqlited cluster list` shows where), then try again.',
  },
  databaseFull: {
    wire: 13,
    message: 'the database is full: see --max-database-size',
    doc: 'The transaction would make the database larger than --max-database-size. Nothing of it is stored. Reads, changes and deletions still work: delete what is not needed, or raise the limit. VACUUM makes the database smaller.',
  },
  memoryFull: {
    wire: 13,
    message: 'the memory for changed pages is full: see --memory',
    doc: 'More pages would have changed since the last checkpoint than --memory holds. Nothing of the transaction is stored. Try again after some seconds. If one transaction changes so much, divide it, or raise the limit.',
  },
  notADatabase: {
    wire: 26,
    message: 'the file is not an SQLite database with pages of 4096 bytes and texts in UTF-8',
    doc: 'A file cannot become the content of a database. `dqlited import` changes the size of the pages.',
  },
  contentTooLarge: {
    wire: 13,
    message: 'the file is too large for one transaction: see --max-transaction-pages',
    doc: 'A file cannot become the content of a database, because it has more pages than --max-transaction-pages. Load it as SQL.',
  },
  pagesDiffer: {
    wire: 11,
    message: 'the pages that have arrived are not those that were sent',
    doc: 'LOAD with pages that do not have the digest of the request. The database stays as it was.',
  },
  databaseExists: {
    wire: 19,
    message: 'the database exists already',
    doc: 'LOAD with `onlyNew` into a database that somebody has written to.',
  },
  openTransaction: {
    wire: 1,
    message: 'a transaction is open: commit it first',
    doc: 'A file cannot become the content of a database while the same client has a transaction open.',
  },
  wrongParameters: {
    wire: 25,
    message: 'wrong parameters',
    doc: 'The request has too many or too few parameters for the statement, or one of them cannot be decoded. The text also says how many the statement expects. The statement was not executed.',
  },
  textWithNul: {
    wire: 1,
    message: 'a text holds a NUL character, where the protocol would cut it',
    doc: 'The SQL text, a name or a parameter holds a NUL character. Send such a parameter as a blob: `CAST(? AS TEXT)` stores it as a text. Nothing was executed.',
  },
  badDatabaseName: {
    wire: 14,
    message: 'a database needs a name other than "" and ":memory:"',
    doc: 'OPEN with a name that SQLite uses for temporary databases. These cannot be replicated.',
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
    doc: 'The client speaks in plain text, and the server has a certificate (--tls-cert) without `--tls optional`. Give the client a certificate, too. The server closes the connection.',
  },
  certificateNeeded: {
    wire: 23,
    message: 'this server needs a certificate from its clients',
    doc: 'The client speaks TLS, and has no certificate that a CA in --tls-ca has signed, or an expired one. The text also says what is wrong. The server closes the connection.',
  },
  mayNotEnter: {
    wire: 23,
    message: 'NAME has no entry in the access file of this server',
    doc: 'The server has an access file (--access), and the name of this client is not in it. The server closes the connection. NAME is the common name of its certificate, or `nobody` without one.',
  },
  wrongLogin: {
    wire: 23,
    message: 'wrong name or password',
    doc: 'The access file has no such user, or another password for it. The answer takes a second.',
  },
  wrongToken: {
    wire: 23,
    message: 'the token is refused',
    doc: 'The text also says why: no key of --jwt-key-file has signed the token, it has expired, or a claim has the wrong form.',
  },
  tokenEnded: {
    wire: 23,
    message: 'the token has expired, or its key was removed',
    doc: 'The token was valid when the client logged in. The server closes the connection, and rolls back its transaction.',
  },
  tooManyLogins: {
    wire: 5,
    message: 'too many wrong passwords: try again in some seconds',
    doc: 'Somebody tries passwords, and others have to wait. Users who have logged in lately do not.',
  },
  mayNotOpen: {
    wire: 23,
    message: 'NAME may not open "DATABASE"',
    doc: 'OPEN or DUMP of a database for which the access file gives this client no right. When the right is taken away while the database is open, the server also closes the connection.',
  },
  mayOnlyRead: {
    wire: 8,
    message: 'NAME may only read "DATABASE"',
    doc: 'The access file lets this client only read, and the statement is not one that SQLite calls read-only, or the database does not exist yet. Nothing was executed. When the right to write is taken away in an open transaction, the transaction is rolled back.',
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
    doc: 'CONNECT, or another request that only servers send, from a client that is not `server` in the access file. The server closes the connection.',
  },
  tooManyConnections: {
    wire: 14,
    message: 'too many connections: see --max-connections',
    doc: 'OPEN while --max-connections clients already have a database open. Close connections that are not needed, or raise the limit.',
  },
  tooManyDatabases: {
    wire: 14,
    message: 'too many databases: see --max-databases',
    doc: 'The first write to a new database when the cluster already has --max-databases. Nothing was executed: delete databases that are not needed any more (docs/operations.md), or raise the limit.',
  },
  messageTooLarge: {
    wire: 18,
    message: 'the message is too large',
    doc: 'A request is longer than --max-message-size, or longer than 4096 bytes before a database is open. The text also gives the size and the limit. Nothing was executed, and the server closes the connection.',
  },
  clientMemoryFull: {
    wire: 7,
    message:
      'the memory for clients is used up, and this connection holds the most of it: see --max-client-memory',
    doc: 'Requests, compiled statements and unread answers of all clients together take more than --max-client-memory. The request was not executed. If the request had not arrived completely, the server closes the connection.',
  },
  tooManyStatements: {
    wire: 7,
    message: 'too many prepared statements on this connection: see --max-statements',
    doc: 'PREPARE when the connection already has --max-statements. Finalize statements that are not needed any more.',
  },
  transactionExpired: {
    wire: 516,
    message:
      'transaction rolled back because it was idle for too long: see --idle-transaction-timeout',
    doc: 'The client sent nothing for longer than --idle-transaction-timeout while it had a transaction open. The first request after that gets this error and is not executed. No transaction is open any more.',
  },
  transactionKilled: {
    wire: 516,
    message: 'transaction rolled back by an operator',
    doc: 'An operator has ended the open transaction of this client with `dqlited kill` or in the console. The first request after that gets this error and is not executed. No transaction is open any more.',
  },
  notRepeated: {
    wire: 516,
    message: 'rolled back on the way to an SQL thread, run it again',
    doc: 'A statement that takes long moves to an SQL thread, which first repeats the open transaction, or the rows that the client has got. That has failed or has given other results; the text also says why. No transaction is open any more, and nothing of it is stored. The next transaction of this connection begins on a thread.',
  },
  queryStalled: {
    wire: 9,
    message:
      'query abandoned because its rows were not read for too long: see --query-stall-timeout',
    doc: 'The client stopped reading in the middle of a query for longer than --query-stall-timeout. An open query keeps old pages in memory.',
  },
  tooDeep: {
    wire: 1,
    message: 'the statement goes too deep',
    doc: 'The statement is nested too deeply; the text also says what is nested. If SQLite notices this only while it runs the statement, it may have rolled back the open transaction.',
  },
  returningTooLarge: {
    wire: 18,
    message:
      'the rows of RETURNING are too large, and nothing was changed: see --max-returning-size',
    doc: 'The server keeps the rows of a writing statement in memory until the write is committed, and these rows take more than --max-returning-size.',
  },
  statementTooLong: {
    wire: 18,
    message: 'the SQL statement is too long: see --max-statement-size',
    doc: 'The text of one statement is longer than --max-statement-size. Send values as parameters, or make several statements.',
  },
  valueTooLarge: {
    wire: 18,
    message: 'string or blob too big: see --max-value-size',
    doc: 'A text, a blob or a row is longer than --max-value-size, or would be in the middle of the statement. Nothing was changed by the statement.',
  },
  transactionTooLarge: {
    wire: 13,
    message: 'the transaction changes too many pages: see --max-transaction-pages',
    doc: 'One transaction changes more than --max-transaction-pages. It was rolled back, or its last statement was: write in several transactions.',
  },
  tooLargeForMembers: {
    wire: 13,
    message:
      'the transaction changes more than 480 MiB, and a member of the cluster cannot take that: see "large transactions" in docs/operations.md',
    doc: 'Large transactions go into the log in parts, which C servers and older versions of dqlited do not know. The leader also refuses them until every member has told its version once. Nothing of the transaction is stored.',
  },
  temporaryMemoryFull: {
    wire: 7,
    message:
      'out of memory for sorting, temporary tables and long values: see --max-temporary-size',
    doc: 'The statements that run at present need more than --max-temporary-size together. This one has failed, the others go on. SQLite may have rolled back the open transaction.',
  },
  temporaryDiskFull: {
    wire: 13,
    message:
      'the disk has no room for what this statement needs while it runs: make space in the data directory of the leader',
    doc: 'A statement that changes or sorts more than the memory takes puts the rest into a file, and leaves a tenth of the free space to others. This statement has failed and changed nothing; the others go on.',
  },
  engineFull: {
    wire: 7,
    message: 'out of memory: SQLite can use 2 GiB',
    doc: 'SQLite in WebAssembly has 2 GiB of memory, beside the databases. There is no setting for this limit: use smaller values, or smaller transactions.',
  },
  engineRestarted: {
    wire: 10,
    message: 'the SQL engine was restarted: open the database again',
    doc: 'SQLite failed inside and was restarted. Open transactions were rolled back; committed data is not affected.',
  },
  stateMachineStopped: {
    wire: 10,
    message: 'this server serves no databases any more: its log says why',
    doc: 'This server could not apply a committed log entry, or its databases differ from those of the others. It leads, and no other server can yet. Its own log says why.',
  },
  statementTimeout: {
    wire: 9,
    message:
      'interrupted: the statement ran for longer than --statement-timeout: see "dqlited settings"',
    doc: 'A writing statement has changed nothing. SQLite may have rolled back the open transaction. Make the statement faster, for example with an index, or raise the limit on the leader: `dqlited settings statement-timeout 3600000` allows an hour.',
  },
  threadsBusy: {
    wire: 5,
    message: 'too many long statements run at the same time: see --sql-threads',
    doc: 'The statement needs a thread for long statements, and none was free for as long as --statement-timeout. Nothing was executed: try again, or look with `dqlited top` at what runs.',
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
    doc: 'REMOVE or ASSIGN that would leave the cluster without a voter, or with witnesses as its only voters.',
  },
  noMajorityLeft: {
    wire: 1,
    message: 'no majority would be left',
    doc: 'REMOVE or ASSIGN that would stop the cluster: too few of the remaining voters are ready to commit writes. The text also gives the numbers and the voters that are not ready. `dqlited cluster remove` and `assign` make the change anyway with `--force`.',
  },
} as const satisfies Record<string, ErrorRow>;

/**
 * Every error that a server itself gives to clients. Errors of SQLite are not in this table: their codes and texts go to
 * the client unchanged.
 */
export const errorTable = { ...errorsOfC, ...ownErrors };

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
