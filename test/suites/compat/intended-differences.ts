import type { Comparison } from './replay.ts';

/**
 * A case in which dqlited deliberately responds differently from the recorded C server. The replay
 * tests allow only these differences, which test/suites/compat/README.md lists.
 */
export interface IntendedDifference {
  /** The name of the recording. */
  readonly file: string;
  /** The name of the case in the recording. */
  readonly case: string;
  /**
   * The name of the recorded connection. Needed only if several connections have a case with the
   * same name.
   */
  readonly connection?: string;
  /**
   * The C server's recorded response. Needed only to tell apart cases that have the same name on
   * one connection.
   */
  readonly recorded?: string;
  /** dqlited's response, as formatted by `describeResponse`. */
  readonly ours: string;
  /** Why the response differs. */
  readonly why: keyof typeof reasons;
}

/**
 * The reasons for the intended differences. Each is the title of one table in
 * test/suites/compat/README.md.
 */
const reasons = {
  cleanFailure:
    'If a query fails while it is running, the client gets the error code and message, with no leftover bytes from earlier rows.',
  busyIsBusy:
    'A write that times out waiting for the write lock always fails with "database is locked".',
  endOfMessage:
    'Every message must have a body. The server closes the connection when a message has none.',
  toldSize:
    'Before the server closes a connection because of a message that is too large, it sends an error with the size and the limit.',
  noAnonymousDatabase:
    'A database must have a name, because it is replicated. OPEN rejects an empty name and ":memory:".',
  toldLongName: 'OPEN with a name that is too long gets an error that names the limit.',
  currentColumns:
    'When a compiled query runs for the first time after the schema has changed, the response already has the new columns.',
  freedStatement: 'The id of a finalized statement is treated as an unknown id.',
  nativeType:
    'If the protocol cannot represent a value in the declared type of its column, the value is sent with the type of its storage class.',
  typedNull: 'NULL in a BOOLEAN or date column is sent as NULL, as C dqlite does since 1.18.8.',
  wholeText:
    'A string that contains a NUL character is sent as a blob, so that no part of it is lost.',
  wrongParameters:
    'Every request with too many or too few parameters, or with a parameter that has no value, is rejected. The error says how many parameters the statement expects. The rows that such requests would have inserted are therefore missing from later responses.',
  acceptedPragma:
    'The pragmas that programs commonly send when they connect are accepted, and return what they do in SQLite. They have no other effect, because the server controls durability, checkpoints and locking.',
  memoryDatabase: 'A session may attach a database in memory, which is never replicated.',
  oneAnswer: 'A request gets exactly one response, and the connection stays open.',
  rolledBack:
    'A rejected statement does not leave the write lock held, and the next write succeeds.',
  earlyStepDown:
    'A leader without a majority steps down within one election timeout. A C server needs up to two election timeouts.',
  notResent:
    'A write whose outcome is unknown fails with a code on which go-dqlite does not send it again.',
  checkedMembership: 'An impossible membership request gets an error that gives the reason.',
  everyMemberNames:
    'Standbys and spares report the leader just as voters do, because a client may not know any other server.',
  namedLimit: 'An error about a server limit names the setting that controls it.',
  leadsAlready: 'A transfer of leadership to the current leader succeeds immediately.',
} as const;

const cleanFailures: readonly IntendedDifference[] = [
  {
    file: '04-batches',
    case: 'error after first batch',
    ours: 'FAILURE 1 "integer overflow"',
    why: 'cleanFailure',
  },
  {
    file: '04-batches',
    case: 'error in first batch',
    ours: 'FAILURE 1 "integer overflow"',
    why: 'cleanFailure',
  },
  {
    file: '05-errors',
    case: 'query constraint failure (0 columns)',
    ours: 'FAILURE 2067 "UNIQUE constraint failed: ch.u"',
    why: 'cleanFailure',
  },
  {
    file: '05-errors',
    case: 'query constraint failure (1 column)',
    ours: 'FAILURE 2067 "UNIQUE constraint failed: ch.u"',
    why: 'cleanFailure',
  },
  {
    file: '05-errors',
    case: "denied: ATTACH ':memory:' AS m",
    ours: 'ROWS []  done',
    why: 'memoryDatabase',
  },
  {
    file: '05-errors',
    case: "denied: VACUUM INTO 'x'",
    ours: 'FAILURE 23 "authorization denied"',
    why: 'cleanFailure',
  },
  {
    file: '07-busy-tx',
    case: 'query after DROP',
    ours: 'FAILURE 1 "no such table: sc"',
    why: 'cleanFailure',
  },
];

const sessions: readonly IntendedDifference[] = [
  {
    file: '05-errors',
    case: 'constraint: too big',
    ours: 'FAILURE 18 "string or blob too big: see --max-value-size"',
    why: 'namedLimit',
  },
  {
    file: '07-busy-tx',
    case: 'B QUERY_SQL write while A holds the lock',
    ours: 'FAILURE 5 "database is locked"',
    why: 'busyIsBusy',
  },
  {
    file: '07-busy-tx',
    case: 'first run after ALTER',
    ours: 'ROWS ["a","b"] (1:1, 1:5) done',
    why: 'currentColumns',
  },
  {
    file: '05-errors',
    case: 'open name of 505 bytes',
    ours: 'FAILURE 14 "a database name cannot be longer than 504 bytes"',
    why: 'toldLongName',
  },
  { file: '06-framing', case: 'words=0', ours: 'connection closed', why: 'endOfMessage' },
  {
    file: '06-framing',
    case: 'words=0x20000000 (4 GiB)',
    ours: 'FAILURE 18 "the message is too large: 4294967304 bytes, and 4096 are allowed until a database is open"',
    why: 'toldSize',
  },
  {
    file: '11-crashes',
    case: 'open :memory:',
    ours: 'FAILURE 14 "a database needs a name other than \\"\\" and \\":memory:\\""',
    why: 'noAnonymousDatabase',
  },
  {
    file: '11-crashes',
    case: 'exec',
    connection: 'c1',
    ours: 'FAILURE 12 "no database opened"',
    why: 'noAnonymousDatabase',
  },
  {
    file: '11-crashes',
    case: 'open empty name',
    ours: 'FAILURE 14 "a database needs a name other than \\"\\" and \\":memory:\\""',
    why: 'noAnonymousDatabase',
  },
  {
    file: '11-crashes',
    case: 'query',
    connection: 'c2',
    ours: 'FAILURE 12 "no database opened"',
    why: 'noAnonymousDatabase',
  },
  {
    file: '11-crashes',
    case: 'query freed statement id',
    ours: 'FAILURE 12 "no statement with the given id"',
    why: 'freedStatement',
  },
  {
    file: '11-crashes',
    case: 'double finalize',
    ours: 'FAILURE 12 "no statement with the given id"',
    why: 'freedStatement',
  },
  ...(
    [
      ['c5', 'ROWS ["v"] (3:yes) done'],
      ['c6', 'ROWS ["v"] (2:1.5) done'],
      ['c7', 'ROWS ["v"] (2:1.5) done'],
      ['c8', 'ROWS ["v"] (4:x\'01\') done'],
    ] as const
  ).map(([connection, ours]) => ({
    file: '11-crashes',
    case: 'select',
    connection,
    ours,
    why: 'nativeType' as const,
  })),
  { file: '11-crashes', case: 'next write', ours: 'RESULT 1 1', why: 'rolledBack' },
];

const notExecuted = {
  '02-session': [
    ['exec prepared, param omitted', 'FAILURE 25 "wrong parameters: expected 1, got 0"'],
    ['exec prepared, no params header', 'FAILURE 25 "wrong parameters: expected 1, got 0"'],
    ['check', 'ROWS ["id","a"] (1:12, 3:prep2) (1:11, 3:prep) done'],
    ['exec prepared (v1)', 'RESULT 13 1'],
    ['begin', 'RESULT 13 1'],
    ['insert in tx', 'RESULT 14 1'],
    ['commit', 'RESULT 14 1'],
  ],
  '05-errors': [
    ['query too many params', 'FAILURE 25 "wrong parameters: expected 0, got 3"'],
    ['exec_sql too many params', 'FAILURE 25 "wrong parameters: expected 1, got 2"'],
    ['query too few params', 'FAILURE 25 "wrong parameters: expected 2, got 1"'],
    ['query_sql too many', 'FAILURE 25 "wrong parameters: expected 1, got 2"'],
    ['query bad param type 9 (UNIXTIME)', withoutValue(9)],
    ['exec bad param type 9 (UNIXTIME)', withoutValue(9)],
    ['exec bad param type 0', withoutValue(0)],
    ['exec param payload missing', withoutValue(1)],
    ['attach temp ok', 'RESULT 2 0'],
  ],
} as const;

function withoutValue(type: number): string {
  return `FAILURE 25 "wrong parameters: expected 1, number 1 has no value of its type (${type})"`;
}

const parameters: readonly IntendedDifference[] = Object.entries(notExecuted).flatMap(
  ([file, cases]) =>
    cases.map(([name, ours]) => ({ file, case: name, ours, why: 'wrongParameters' as const })),
);

const pragmas: readonly IntendedDifference[] = (
  [
    ['denied: PRAGMA journal_mode=DELETE', 'ROWS ["journal_mode"] (3:wal) done'],
    ['denied: PRAGMA page_size=8192', 'ROWS []  done'],
    ['denied: PRAGMA locking_mode', 'ROWS ["locking_mode"] (3:normal) done'],
    ['denied: PRAGMA wal_checkpoint', 'ROWS ["busy","log","checkpointed"] (1:0, 1:0, 1:0) done'],
    ['denied: PRAGMA busy_timeout', 'ROWS ["timeout"] (1:0) done'],
    ['denied: PRAGMA synchronous=FULL', 'ROWS []  done'],
    ['denied: PRAGMA read_uncommitted=1', 'ROWS []  done'],
    ['denied: PRAGMA wal_autocheckpoint=5', 'ROWS ["wal_autocheckpoint"] (1:5) done'],
    ['denied via exec: PRAGMA journal_mode=DELETE', 'RESULT 2 0'],
    ['allowed: PRAGMA synchronous', 'ROWS ["synchronous"] (1:2) done'],
  ] as const
).map(([name, ours]) => ({ file: '05-errors', case: name, ours, why: 'acceptedPragma' as const }));

const membership: readonly IntendedDifference[] = [
  { file: '05-errors', case: 'transfer to self', ours: 'EMPTY 0', why: 'leadsAlready' },
  {
    file: '11-crashes',
    case: 'add id 0',
    ours: 'FAILURE 1 "server ID is not valid"',
    why: 'checkedMembership',
  },
  {
    file: '11-crashes',
    case: 'remove sole voter',
    ours: 'FAILURE 1 "the only voter can be neither removed nor demoted: add or promote another voter first"',
    why: 'checkedMembership',
  },
  {
    file: '11-crashes',
    case: 'assign unknown role 9 to sole voter',
    ours: 'FAILURE 1 "server role is not valid"',
    why: 'checkedMembership',
  },
];

const severalServers: readonly IntendedDifference[] = [
  {
    file: '09-write-quorum-loss',
    case: 'write in flight when quorum is lost',
    ours: 'FAILURE 10 "the statement may have been executed, check the data before you retry it: leadership lost"',
    why: 'notResent',
  },
  {
    file: '08-cluster',
    case: 'leader at standby',
    ours: 'SERVER 1 "127.0.0.1:29607"',
    why: 'everyMemberNames',
  },
  {
    file: '08-cluster',
    case: 'write without quorum',
    ours: 'FAILURE 10250 "not leader"',
    why: 'earlyStepDown',
  },
  ...(
    [
      ['conn3', 'FAILURE 0 "\\u0013\\b"', 'FAILURE 2067 "UNIQUE constraint failed: t.a"'],
      ['conn4', 'FAILURE 0 "\\u0013\\b"', 'FAILURE 2067 "UNIQUE constraint failed: t.a"'],
      ['conn5', 'FAILURE 0 "\\u0013\\b"', 'FAILURE 2067 "UNIQUE constraint failed: t.a"'],
      ['conn6', 'FAILURE 1 "id"', 'FAILURE 2067 "UNIQUE constraint failed: t.a"'],
      ['conn6', 'FAILURE 1 "q"', 'FAILURE 1 "integer overflow"'],
    ] as const
  ).map(([connection, recorded, ours]) => ({
    file: '22-go-dqlite-v3-redirect',
    case: 'QUERY_SQL',
    connection: `to-node3 ${connection}`,
    recorded,
    ours,
    why: 'cleanFailure' as const,
  })),
];

function goRows(typedNulls: string): string {
  return `ROWS ["id","a","b","d","e","f"] (1:1, 3:hello, 4:x'010203', 10:2024-02-03 04:05:06.789+01:00, 11:1, 2:2.5) (1:2, 5:null, 5:null, ${typedNulls}, 5:null) done`;
}

export const intendedDifferences: readonly IntendedDifference[] = [
  ...cleanFailures,
  ...sessions,
  {
    file: '03-types',
    case: 'values: text with NUL is cut',
    ours: `ROWS ["'ab'||char(0)||'cd'"] (4:x'6162006364') done`,
    why: 'wholeText',
  },
  {
    file: '03-types',
    case: 'boolean columns',
    ours: 'ROWS ["a","b","c"] (11:1, 1:1, 11:0) (11:0, 1:0, 11:2) (5:null, 5:null, 11:-1) done',
    why: 'typedNull',
  },
  {
    file: '03-types',
    case: 'date columns',
    ours: 'ROWS ["a","b","c","d","e","f"] (9:1, 9:2, 9:3, 9:4, 1:5, 1:6) (9:1, 10:2020-01-02, 10:x, 10:, 3:y, 3:z) (5:null, 5:null, 5:null, 5:null, 5:null, 5:null) done',
    why: 'typedNull',
  },
  {
    file: '20-go-dqlite-v3',
    case: 'QUERY_SQL',
    recorded: goRows('10:, 11:0'),
    ours: goRows('5:null, 5:null'),
    why: 'typedNull',
  },
  ...parameters,
  ...pragmas,
  ...membership,
  ...severalServers,
];

/** Returns the intended difference that explains a response, or undefined if there is none. */
export function intended(file: string, comparison: Comparison): IntendedDifference | undefined {
  return intendedDifferences.find(
    (row) =>
      row.file === file &&
      row.case === comparison.case &&
      (row.connection === undefined || row.connection === comparison.connection) &&
      (row.recorded === undefined || row.recorded === comparison.recorded) &&
      row.ours === comparison.actual,
  );
}

/**
 * Renders the tables of test/suites/compat/README.md. `recorded` returns the recorded response for a row.
 */
export function differencesTable(recorded: (row: IntendedDifference) => string): string {
  const used = Object.entries(reasons).filter(([why]) =>
    intendedDifferences.some((row) => row.why === why),
  );
  return used
    .map(([why, text]) => {
      const rows = intendedDifferences
        .filter((row) => row.why === why)
        .map((row) => {
          const cells = [
            `${row.file.slice(0, 2)}: ${row.case}`,
            row.recorded ?? recorded(row),
            row.ours,
          ];
          return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
        });
      const head = [`**${text}**`, '', '| case | C dqlite | dqlited |', '|---|---|---|'];
      return [...head, ...new Set(rows)].join('\n');
    })
    .join('\n\n');
}
