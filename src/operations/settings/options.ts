import { backupSettings } from './backup-settings.ts';
import { clusterSettings } from './cluster-settings.ts';
import { securitySettings } from './security-settings.ts';
import {
  address,
  choice,
  duration,
  flag,
  integer,
  path,
  type SettingKind,
  size,
  time,
  traced,
  unsigned64,
} from './setting-kinds.ts';
import { optional, type Setting, setting } from './setting-row.ts';
import { webSettings } from './web-settings.ts';

const hour = 3_600_000;
const gibibyte = 1024 ** 3;

/** Every setting of `dqlited start`. Flag, environment variable and file key are made from the name of the row. */
export const settings = {
  address: setting({
    kind: address,
    fallback: '127.0.0.1:9001',
    group: 'server',
    doc: 'Address at which clients and other servers reach this server',
    note: 'Clients compare addresses as strings: give exactly the address that clients dial, never 0.0.0.0. The first start writes the address into the data directory. A member with --cluster or --join may change it later.',
  }),
  listen: optional({
    kind: address,
    unset: 'the value of --address',
    group: 'server',
    doc: 'Address on which this server listens, if it is not --address',
    note: 'Needed in a container, for example: there the server listens on 0.0.0.0:9001, and clients dial another address.',
  }),
  http: optional({
    kind: address,
    unset: 'none: HTTP is spoken on the port for all clients',
    group: 'server',
    doc: 'Address on which this server listens for HTTP alone',
    note: 'Without TLS, programs on other machines get only metrics and health there.',
  }),
  httpOnMainPort: setting({
    kind: flag,
    fallback: true,
    flag: '--no-http',
    group: 'server',
    doc: 'Whether this server speaks HTTP on the port for all clients',
    note: 'The address of --http speaks it in any case.',
  }),
  doubleQuotedStrings: setting({
    kind: flag,
    fallback: true,
    flag: '--no-double-quoted-strings',
    group: 'server',
    doc: 'Whether an unknown name in double quotes counts as a string',
    note: 'Switch it off on all servers, so that a misspelt column is an error. Views and triggers that rely on it then fail.',
  }),
  extendedErrorCodes: setting({
    kind: flag,
    fallback: false,
    group: 'server',
    doc: 'Whether clients of libSQL get SQLITE_CONSTRAINT_UNIQUE instead of SQLITE_CONSTRAINT',
    note: 'The same for all extended result codes of SQLite. Some programs expect them, for example Payload.',
  }),
  dataDir: setting({
    kind: path('DIR'),
    fallback: 'data',
    group: 'server',
    doc: 'Data directory: holds the log, the snapshots, and the id and address of this server',
    note: 'The server creates a missing directory.',
  }),
  id: optional({
    kind: unsigned64(1n),
    unset: '1 for the first server of a cluster, a generated number for the others',
    group: 'server',
    doc: 'Id of this server in the cluster; it never changes',
    note: 'It has no effect with --cluster. The first start writes the id into the data directory. Never use the id again for another server, or after the data directory was emptied.',
  }),
  failureDomain: setting({
    kind: unsigned64(0n),
    fallback: 0n,
    group: 'server',
    doc: 'Number of the rack, zone or site of this server',
    note: 'The leader spreads the voters over the failure domains.',
  }),
  ...securitySettings,
  ...webSettings,
  ...clusterSettings,
  snapshotThreshold: setting({
    kind: integer('N', 1, 1_000_000_000),
    fallback: 4096,
    group: 'storage',
    doc: 'Number of log entries after which the server writes a snapshot',
    note: 'With a smaller number restarts are faster, and more is written to the disk.',
  }),
  snapshotTrailing: setting({
    kind: integer('N', 4, 1_000_000_000),
    fallback: 8192,
    group: 'storage',
    doc: 'Number of log entries that stay in the log after a snapshot; at least --snapshot-threshold',
    note: 'A follower that lacks fewer entries gets them from the log. Otherwise it gets the pages that it lacks.',
  }),
  maxLogSize: setting({
    kind: size(1024 ** 2, 64 * gibibyte),
    fallback: 128 * 1024 ** 2,
    group: 'storage',
    doc: 'Size of the log, in bytes, after which the server writes a snapshot',
    note: 'The server writes one earlier when it reaches --snapshot-threshold. After a snapshot at most this much of the older log stays. With databases of more than 64 MiB, more of it stays on the disk: up to the size of the databases. Databases of eight times this size get a checkpoint after 1/32 of it, so that a start is short.',
  }),
  maxCatchUpLog: setting({
    kind: size(0, 1024 * gibibyte),
    fallback: 4 * gibibyte,
    group: 'storage',
    doc: 'How much older log the leader keeps for a server that catches up after a snapshot, in bytes',
    note: 'A server that lacks more gets another snapshot. The leader keeps nothing for it while the disk is full.',
  }),
  autoRecovery: setting({
    kind: flag,
    fallback: false,
    group: 'storage',
    doc: 'Whether a server with a damaged log moves the damaged files aside and starts',
    note: 'If not, it refuses to start. This server may lose acknowledged writes: use the setting only when other servers have them.',
  }),
  scrubInterval: setting({
    kind: duration(0, 365 * 24 * hour),
    fallback: 7 * 24 * hour,
    group: 'storage',
    doc: 'How often the server reads all of its files to find what the disk has lost; 0: never',
    note: 'It reads slowly, for the first time an hour after its start. What is damaged is repaired while the server runs, if another server or the memory of this one has the data.',
  }),
  ...backupSettings,
  busyTimeout: setting({
    kind: time('MS', 0, hour),
    fallback: 5000,
    group: 'limits',
    doc: 'How long a write waits for other writers before "database is locked", in milliseconds',
    live: true,
  }),
  idleTransactionTimeout: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 30_000,
    group: 'limits',
    doc: 'An open transaction without requests is rolled back after this time, in ms; 0: never',
    note: 'Other writers of the database wait for an open write transaction. A transaction that only reads keeps old versions of pages in memory.',
    live: true,
  }),
  statementTimeout: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 60_000,
    group: 'limits',
    doc: 'A statement is interrupted after this time, in milliseconds; 0: never',
    note: 'Raise the limit before you build an index over a large table.',
    live: true,
  }),
  maxConnections: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 20_000,
    group: 'limits',
    doc: 'Largest number of clients that have a database open at the same time',
    note: 'The server accepts 64 connections more, for other servers and for operators. When there are too many, it closes connections on which no request has arrived. Each connection needs a file descriptor: see LimitNOFILE.',
  }),
  maxSubscriptions: setting({
    kind: integer('N', 0, 1_000_000),
    fallback: 10_000,
    group: 'limits',
    doc: 'Largest number of open feeds and live queries',
  }),
  maxHandshakes: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 64,
    group: 'limits',
    doc: 'TLS handshakes a second with the clients of one address that show no accepted certificate',
    note: 'Further clients without a certificate wait, and those of other addresses do not notice it. Raise the limit when many clients with passwords come through one proxy, and open a connection for each request.',
  }),
  maxMessageSize: setting({
    kind: size(65_536, gibibyte),
    fallback: 64 * 1024 ** 2,
    group: 'limits',
    doc: 'Longest message of a client; after a longer message the connection is closed',
    note: 'Limits the SQL text and the parameters of one request.',
  }),
  maxClientMemory: setting({
    kind: size(1024 ** 2, gibibyte),
    fallback: 512 * 1024 ** 2,
    group: 'limits',
    doc: 'Memory for messages, prepared statements and unread answers of all clients together',
    note: 'When this memory is used up, the request of the client that uses the most fails, or its connection is closed.',
  }),
  maxStatementSize: setting({
    kind: size(1000, gibibyte),
    fallback: 16 * 1024 ** 2,
    group: 'limits',
    doc: 'Longest SQL statement; a longer statement fails',
  }),
  maxValueSize: setting({
    kind: size(4096, gibibyte - 1),
    fallback: 256 * 1024 ** 2,
    group: 'limits',
    doc: 'Longest text, blob or row',
  }),
  maxTemporarySize: setting({
    kind: size(1024 ** 2, 2 ** 40),
    fallback: 2 * gibibyte,
    group: 'limits',
    doc: 'Room for temporary tables, sorting and long values of all clients together',
    note: 'It is in memory, and on the disk when that is full. A statement that would need more fails alone. Statements that write to a database may use as much of the disk as is free.',
  }),
  maxStatements: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 10_000,
    group: 'limits',
    doc: 'Largest number of prepared statements of one connection',
  }),
  maxDatabases: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 100_000,
    group: 'limits',
    doc: 'Largest number of databases',
    note: 'The first write creates a database: a database that was only opened does not count. Each database takes about 20 KB of memory, and its contents.',
  }),
  memory: optional({
    kind: size(1024 ** 2, 2 ** 44),
    unset: 'half of the memory of the machine or the container; 16 MiB on a witness',
    group: 'limits',
    doc: 'Memory for pages of databases; pages that do not fit are read from the disk when somebody needs them',
    note: 'Pages that small transactions have changed stay in memory until the next checkpoint. A write fails if they would take twice this memory. Large transactions use the disk: see [operations](operations.md#large-transactions). Besides, a server takes about 350 MiB: give less on a small machine.',
  }),
  maxDatabaseSize: optional({
    kind: size(65_536, 2 ** 44),
    unset: 'no limit but the disk',
    group: 'limits',
    doc: 'Largest size of one database; a write that needs more fails',
    note: 'Reads and deletions still work then. VACUUM makes a database smaller. Give all servers the same limit: that of the leader counts.',
  }),
  maxTransactionPages: optional({
    kind: integer('N', 16, 2 ** 31),
    unset: 'no limit but --memory',
    group: 'limits',
    doc: 'Largest number of pages that one transaction may change; a page has 4096 bytes',
    note: 'A transaction above 480 MiB needs a cluster in which all members know large transactions: see [operations](operations.md#large-transactions).',
  }),
  maxUncommittedTransactions: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 4096,
    group: 'limits',
    doc: 'Transactions of one database that may wait for their commit before further writers wait',
  }),
  maxUncommittedPages: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 32_768,
    group: 'limits',
    doc: 'Pages of one database that uncommitted transactions may have changed before further writers wait',
  }),
  maxReturningSize: setting({
    kind: size(4096, gibibyte),
    fallback: 16 * 1024 ** 2,
    group: 'limits',
    doc: 'Largest result of a writing statement with RETURNING',
    note: 'The rows are held in memory until the write is committed.',
  }),
  queryStallTimeout: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 60_000,
    group: 'limits',
    doc: 'A query whose client reads no rows is ended after this time, in milliseconds; 0: never',
    note: 'An open query keeps old versions of pages in memory.',
    live: true,
  }),
  engine: setting({
    kind: choice(['sqlite-wasm', 'wa-sqlite']),
    fallback: 'sqlite-wasm',
    group: 'storage',
    doc: 'Build of SQLite that runs the statements',
    note: 'With wa-sqlite clients do not get the types of date and boolean columns.',
  }),
  diskBackend: setting({
    kind: choice(['auto', 'io_uring', 'thread', 'node']),
    fallback: 'auto',
    group: 'storage',
    doc: 'How the server writes its log; auto takes the fastest way that works on this machine',
  }),
  stopTimeout: setting({
    kind: time('MS', 0, hour),
    fallback: 10_000,
    group: 'operation',
    doc: 'How long a stopping server waits for requests that are under way, in milliseconds',
    note: 'A stopping server first hands over leadership, then finishes the requests, then closes the connections.',
  }),
  sqlThreads: setting({
    kind: integer('COUNT', 0, 256),
    fallback: 32,
    group: 'operation',
    doc: 'Threads for long SQL statements, started when they are needed; 0: all run on the main thread',
    note: 'A statement that takes more than some milliseconds moves to such a thread, so that other requests do not wait for it. When all threads are busy, the next long statement waits. The last quarter of the threads is for clients that have none; all connections of one user, or from one host, count as one client.',
  }),
  commitDelay: setting({
    kind: time('MS', 0, 1000),
    fallback: 5,
    group: 'operation',
    doc: 'How long a commit may wait for the next transactions of a long queue, in milliseconds; 0: never',
    note: 'A commit waits only while at least four other sessions wait for the write lock of its database. Their transactions then share one write to the disks, and the queue moves faster.',
  }),
  busyPoll: optional({
    kind: time('US', 0, 10_000),
    unset: '100, or 0 with only one processor',
    group: 'operation',
    doc: 'How long the server stays awake for the next request after an answer, in microseconds; 0: never',
    note: 'The server stays awake only while requests arrive that quickly. This makes clients faster that wait for each answer before the next request. It takes processor time that would be idle, which costs money on some hosts.',
  }),
  logLevel: setting({
    kind: choice(['error', 'warn', 'info', 'debug', 'trace', 'silent'], {
      warning: 'warn',
      off: 'silent',
    }),
    fallback: 'info',
    group: 'operation',
    doc: 'Lowest level of the log on stderr; a terminal gets readable text, others get JSON lines',
    note: 'trace means debug together with --trace 1.',
    live: true,
  }),
  trace: setting({
    kind: traced,
    fallback: [],
    group: 'operation',
    doc: 'Trace on stderr: 1, or some of requests,sql,raft,peers,disk,snapshots,parameters',
    note: 'The trace has one line for everything that the server does: see docs/tracing.md. Without this setting LIBDQLITE_TRACE applies.',
  }),
  slowStatement: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 1000,
    group: 'operation',
    doc: 'Statements that take longer than this, in milliseconds, are logged as warnings; 0: none',
    note: 'The time includes waiting, and ends when the answer is complete. The log gets the beginning of the SQL text, with the values in it, but no parameters.',
    live: true,
  }),
  config: optional({
    kind: path('FILE'),
    unset: 'no file',
    group: 'operation',
    doc: 'YAML file with lines "name: value"; the names are those of the flags, without --',
  }),
} as const satisfies Record<string, Setting<never> | Setting>;

export type SettingName = keyof typeof settings;
type ValueOf<S> = S extends { kind: SettingKind<infer T>; fallback: infer F }
  ? undefined extends F
    ? T | undefined
    : T
  : never;

/** Every setting with its value. */
export type Settings = { readonly [Name in SettingName]: ValueOf<(typeof settings)[Name]> };

/** The names in the order of the table. */
export const settingNames = Object.keys(settings) as SettingName[];

/** The row of one setting, without the type of its value. */
export function settingOf(name: SettingName): Setting {
  return settings[name] as Setting;
}

/** The key in the configuration file: `data-dir`. */
export function fileKeyOf(name: SettingName): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** The setting that a key names: `data-dir`, `data_dir`, `dataDir` and `--data-dir` are the same. */
export function settingNamed(key: string): SettingName | undefined {
  const letters = key.replace(/[-_. ]/g, '').toLowerCase();
  return settingNames.find((name) => name.toLowerCase() === letters);
}

/** The environment variable: `DQLITED_DATA_DIR`. */
export function variableOf(name: SettingName): string {
  return `DQLITED_${fileKeyOf(name).replaceAll('-', '_').toUpperCase()}`;
}

/** The flag with its placeholder, as `--help` shows it. A flag that is true by default has the form `--no-bootstrap`. */
export function flagOf(name: SettingName): string {
  const { kind, fallback, flag: own } = settingOf(name);
  if (own !== undefined) return own;
  if (kind.placeholder !== '') return `--${fileKeyOf(name)} <${kind.placeholder}>`;
  return fallback === true ? `--no-${fileKeyOf(name)}` : `--${fileKeyOf(name)}`;
}
