import { backupSettings } from './backup-settings.ts';
import { clusterSettings } from './cluster-settings.ts';
import { leastMemoryLimit } from './memory-budget.ts';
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
    note: 'Clients compare addresses as strings: give exactly the one that they dial, never 0.0.0.0.',
  }),
  listen: optional({
    kind: address,
    unset: 'the value of --address',
    group: 'server',
    doc: 'Address on which this server listens, if it is not --address',
    note: 'For example 0.0.0.0:9001 in a container.',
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
    note: 'The same for all extended result codes.',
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
    note: 'It has no effect with --cluster. Never use an id again, not even after the data directory was emptied.',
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
    note: 'A smaller one means faster restarts, and more writing.',
  }),
  snapshotTrailing: setting({
    kind: integer('N', 4, 1_000_000_000),
    fallback: 8192,
    group: 'storage',
    doc: 'Number of log entries that stay in the log after a snapshot; at least --snapshot-threshold',
    note: 'A follower that lacks more gets pages instead.',
  }),
  maxLogSize: setting({
    kind: size(1024 ** 2, 64 * gibibyte),
    fallback: 128 * 1024 ** 2,
    group: 'storage',
    doc: 'Size of the log, in bytes, after which the server writes a snapshot',
    note: 'After a snapshot at most this much of the older log stays; with databases above 64 MiB, up to their size. Databases of eight times this size get a checkpoint after 1/32 of it, so that a start is short.',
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
    note: 'The first time is an hour after its start. Damage is repaired from memory or other servers.',
  }),
  changesKeep: setting({
    kind: duration(1000, 365 * 24 * hour),
    fallback: 24 * hour,
    group: 'storage',
    doc: 'How long the change feeds keep a commit',
  }),
  changesMaxSize: setting({
    kind: size(64 * 1024, 1024 * gibibyte),
    fallback: gibibyte,
    group: 'storage',
    doc: 'Disk space for all change feeds; beyond it the oldest commits leave early',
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
    note: 'An open transaction keeps other writers waiting, or old pages in memory.',
    live: true,
  }),
  statementTimeout: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 60_000,
    group: 'limits',
    doc: 'A statement is interrupted after this time, in milliseconds; 0: never',
    note: 'Raise it before you index a large table.',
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
  liveInterval: setting({
    kind: time('MS', 1, hour),
    fallback: 20,
    group: 'limits',
    doc: 'Shortest pause between two runs of a live query, in milliseconds',
  }),
  maxLiveRuns: setting({
    kind: integer('N', 1, 10_000),
    fallback: 32,
    group: 'limits',
    doc: 'Largest number of live queries that run at the same time; the others wait for their turn',
    note: 'Only a quarter of them may have a large result or take long, so that small queries stay prompt.',
  }),
  maxLiveMemory: setting({
    kind: size(1024 ** 2, 64 * gibibyte),
    fallback: 256 * 1024 ** 2,
    group: 'limits',
    doc: 'Memory for the results of all live queries together',
    note: 'When it is used up, the server evicts results that it has already sent. If that is not enough, a query ends with BUSY. One result may take 7/16 of it.',
  }),
  maxHandshakes: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 64,
    group: 'limits',
    doc: 'TLS handshakes a second with the clients of one address that show no accepted certificate',
    note: 'Further ones wait. Raise it when many clients with passwords come through one proxy, with a connection for each request.',
  }),
  maxMessageSize: setting({
    kind: size(65_536, gibibyte),
    fallback: 64 * 1024 ** 2,
    group: 'limits',
    doc: 'Longest message of a client; after a longer message the connection is closed',
  }),
  maxClientMemory: setting({
    kind: size(1024 ** 2, gibibyte),
    fallback: 512 * 1024 ** 2,
    group: 'limits',
    doc: 'Memory for messages, prepared statements and unread answers of all clients together',
    note: 'When it is used up, the client that holds the most fails or is disconnected.',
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
    note: 'One that was only opened does not count. Each takes about 20 KB of memory, and its contents.',
  }),
  memoryLimit: optional({
    // `loadConfig` checks the lower bound, because it depends on --memory.
    kind: { ...size(leastMemoryLimit, 2 ** 44), read: size(0, 2 ** 44).read },
    unset: 'none; the server sizes itself for the limit of its cgroup',
    group: 'limits',
    doc: 'Memory for the whole process; near this limit new requests wait, and then fail',
    note: 'It lowers the defaults of --memory, --sql-threads and several limits on clients: see [the memory limit](operations.md#the-memory-limit).',
  }),
  memory: optional({
    kind: size(1024 ** 2, 2 ** 44),
    unset: 'half of the memory of the machine, or a share of the memory limit; 16 MiB on a witness',
    group: 'limits',
    doc: 'Memory for pages of databases; pages that do not fit are read from the disk when somebody needs them',
    note: 'A small write fails if the pages that changed since the last checkpoint would take twice this memory. To bound the whole process, set --memory-limit instead.',
  }),
  maxDatabaseSize: optional({
    kind: size(65_536, 2 ** 44),
    unset: 'no limit but the disk',
    group: 'limits',
    doc: 'Largest size of one database; a write that needs more fails',
    note: 'The limit of the leader counts.',
  }),
  maxTransactionPages: optional({
    kind: integer('N', 16, 2 ** 31),
    unset: 'no limit but --memory',
    group: 'limits',
    doc: 'Largest number of pages that one transaction may change; a page has 4096 bytes',
    note: 'See also [large transactions](operations.md#large-transactions).',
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
  }),
  queryStallTimeout: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 60_000,
    group: 'limits',
    doc: 'A query whose client reads no rows is ended after this time, in milliseconds; 0: never',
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
  }),
  sqlThreads: setting({
    kind: integer('COUNT', 0, 256),
    fallback: 32,
    group: 'operation',
    doc: 'Threads for long SQL statements, started when they are needed; 0: all run on the main thread',
    note: 'When all are busy, the next long statement waits. The last quarter of the threads is for clients that have none; all connections of one user, or from one host, count as one client.',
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
    note: 'The server stays awake only while requests arrive that quickly. Clients that wait for each answer get faster, for processor time that would be idle.',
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
    note: 'See docs/tracing.md. Without this setting LIBDQLITE_TRACE applies.',
  }),
  slowStatement: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 1000,
    group: 'operation',
    doc: 'Statements that take longer than this, in milliseconds, are logged as warnings; 0: none',
    note: 'The time includes waiting. The log gets the beginning of the SQL text, with the values in it, but no parameters.',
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
