import { backupSettings } from './backup-settings.ts';
import { clusterSettings } from './cluster-settings.ts';
import { minMemoryLimit } from './memory-budget.ts';
import { securitySettings } from './security-settings.ts';
import {
  address,
  choice,
  duration,
  engineBuild,
  flag,
  integer,
  memberAddress,
  path,
  paths,
  type SettingKind,
  size,
  time,
  traced,
  unsigned64,
} from './setting-kinds.ts';
import { optional, type Setting, setting } from './setting-row.ts';
import { webSettings } from './web-settings.ts';

/** The default of `--sql-threads`. */
export const defaultSqlThreads = 32;

const hour = 3_600_000;
const gibibyte = 1024 ** 3;

/**
 * Every setting of `dqlited start`. The flag, the environment variable and the key in the
 * configuration file are all derived from the property name.
 */
export const settings = {
  address: setting({
    kind: address,
    fallback: '127.0.0.1:9001',
    group: 'server',
    shares: 'nothing',
    doc: 'Address at which clients and other servers reach this server',
    note: 'Clients compare addresses as strings, so use exactly the address that they dial, never 0.0.0.0.',
  }),
  listen: optional({
    kind: address,
    unset: 'the value of --address',
    group: 'server',
    shares: 'nothing',
    doc: 'Address to listen on, if it differs from --address',
    note: 'For example, 0.0.0.0:9001 in a container.',
  }),
  clientAddress: optional({
    kind: memberAddress,
    unset: 'none; drivers dial the leader',
    group: 'server',
    shares: 'presence',
    doc: 'Address of a load balancer or published port that dqlite drivers dial',
    note: "When a driver asks for the leader, the server answers with this address, and forwards the driver's requests to the leader.",
  }),
  http: optional({
    kind: address,
    unset: 'none; HTTP is served on the main port',
    group: 'server',
    shares: 'nothing',
    doc: 'Additional address to listen on, for HTTP only',
    note: 'Without TLS, other machines can reach only the metrics and health endpoints there.',
  }),
  httpOnMainPort: setting({
    kind: flag,
    fallback: true,
    flag: '--no-http',
    group: 'server',
    shares: 'nothing',
    doc: 'Whether the main port serves HTTP',
    note: 'The address given with --http serves HTTP either way.',
  }),
  doubleQuotedStrings: setting({
    kind: flag,
    fallback: true,
    flag: '--no-double-quoted-strings',
    group: 'server',
    shares: 'value',
    doc: 'Whether SQL from dqlite drivers may use "abc" as a string if no column has that name; on by default',
    note: 'Turn this off to make a misspelled column name an error. Views and triggers with such strings then fail, unless you set `double-quoted-strings on` for their database.',
  }),
  extendedErrorCodes: setting({
    kind: flag,
    fallback: false,
    group: 'server',
    shares: 'value',
    doc: 'Report extended result codes, such as SQLITE_CONSTRAINT_UNIQUE, to libSQL clients',
    note: 'By default they get the primary code, such as SQLITE_CONSTRAINT.',
  }),
  dataDir: setting({
    kind: path('DIR'),
    fallback: 'data',
    group: 'server',
    shares: 'nothing',
    doc: 'Directory for the Raft log, the snapshots, and the id and address of this server',
    note: 'It is created if it does not exist.',
  }),
  id: optional({
    kind: unsigned64(1n),
    unset: '1 for the first server of a cluster, generated for the others',
    group: 'server',
    shares: 'nothing',
    doc: 'Permanent id of this server in the cluster',
    note: 'It is ignored with --cluster.',
  }),
  failureDomain: setting({
    kind: unsigned64(0n),
    fallback: 0n,
    group: 'server',
    shares: 'nothing',
    doc: 'Number that identifies the rack, zone or site of this server',
    note: 'The leader spreads the voters across failure domains.',
  }),
  ...securitySettings,
  ...webSettings,
  ...clusterSettings,
  snapshotThreshold: setting({
    kind: integer('N', 1, 1_000_000_000),
    fallback: 4096,
    group: 'storage',
    shares: 'nothing',
    doc: 'Number of log entries after which the server takes a snapshot',
    note: 'The log must also have grown by a quarter of the size of the last snapshot. A lower value speeds up restarts, but writes more to disk.',
  }),
  snapshotTrailing: setting({
    kind: integer('N', 4, 1_000_000_000),
    fallback: 8192,
    group: 'storage',
    shares: 'nothing',
    doc: 'Number of log entries to retain after a snapshot; at least --snapshot-threshold',
    note: 'A follower that falls further behind is sent database pages instead of log entries.',
  }),
  maxLogSize: setting({
    kind: size(1024 ** 2, 64 * gibibyte),
    fallback: 128 * 1024 ** 2,
    group: 'storage',
    shares: 'nothing',
    doc: 'Size of the log at which the server takes a snapshot',
    note: 'Pages count with their uncompressed size. After a snapshot, the server retains at most this much old log or, if the databases exceed 64 MiB, up to their size.',
  }),
  pageDeltas: setting({
    kind: choice(['on', 'off']),
    fallback: 'on',
    group: 'storage',
    shares: 'nothing',
    doc: 'Whether the log stores a changed page as its difference from the previous version',
    note: 'The leader does so only while all members have this on. Turn it off before you go back to C dqlite.',
  }),
  maxCatchUpLog: setting({
    kind: size(0, 1024 * gibibyte),
    fallback: 4 * gibibyte,
    group: 'storage',
    shares: 'nothing',
    doc: 'Maximum amount of old log that the leader retains for a server that is catching up',
    note: 'A server that falls further behind is sent another snapshot.',
  }),
  autoRecovery: setting({
    kind: flag,
    fallback: false,
    group: 'storage',
    shares: 'nothing',
    doc: 'If the log is damaged, move the damaged files aside and start anyway',
    note: 'This can lose acknowledged writes, so use it on a copy of the data directory. Without it, the server repairs itself from the other members, or refuses to start if it may hold the only copy.',
  }),
  scrubInterval: setting({
    kind: duration(0, 365 * 24 * hour),
    fallback: 7 * 24 * hour,
    group: 'storage',
    shares: 'nothing',
    doc: 'How often to read all data files to detect disk corruption; 0 disables scrubbing',
    note: 'Damage is repaired from memory or from other servers.',
  }),
  changesKeep: setting({
    kind: duration(1000, 365 * 24 * hour),
    fallback: 24 * hour,
    group: 'storage',
    shares: 'value',
    doc: 'How long change feeds retain a commit',
  }),
  changesMaxSize: setting({
    kind: size(64 * 1024, 1024 * gibibyte),
    fallback: gibibyte,
    group: 'storage',
    shares: 'value',
    doc: 'Disk space for all change feeds; the oldest commits are evicted when it runs out',
  }),
  ...backupSettings,
  busyTimeout: setting({
    kind: time('MS', 0, hour),
    fallback: 5000,
    group: 'limits',
    shares: 'value',
    doc: 'How long a write waits for the write lock before it fails with "database is locked"',
    live: true,
  }),
  idleTransactionTimeout: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 30_000,
    group: 'limits',
    shares: 'value',
    doc: 'Roll back a transaction that has been idle for this long (over HTTP, 10 s unless this is set); 0 disables the timeout',
    note: 'An open transaction blocks other writers, or pins old pages in memory.',
    live: true,
  }),
  statementTimeout: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 60_000,
    group: 'limits',
    shares: 'value',
    doc: 'Interrupt a statement that runs for longer than this; 0 disables the timeout',
    note: 'Raise it before you build an index on a large table.',
    live: true,
  }),
  explainTimeout: setting({
    kind: time('MS', 1, hour),
    fallback: 10_000,
    group: 'limits',
    shares: 'nothing',
    doc: 'Give up explaining a statement for the console or for POST /api/explain after this long',
  }),
  maxConnections: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 20_000,
    group: 'limits',
    shares: 'nothing',
    doc: 'Maximum number of sessions in use, such as connections and running requests',
    note: 'A full server refuses new clients, but still passes its readiness check. The leader also counts the writers that followers forward to it. If there are several databases, the last tenth is [reserved](security.md#fairness) for databases with few connections. Set the limit on open files several hundred higher.',
  }),
  maxSubscriptions: setting({
    kind: integer('N', 0, 1_000_000),
    fallback: 10_000,
    group: 'limits',
    shares: 'nothing',
    doc: 'Maximum number of open change feeds and live queries',
  }),
  liveInterval: setting({
    kind: time('MS', 1, hour),
    fallback: 20,
    group: 'limits',
    shares: 'nothing',
    doc: 'Minimum pause between two runs of a live query',
    hidden: true,
  }),
  maxLiveRuns: setting({
    kind: integer('N', 1, 10_000),
    fallback: 32,
    group: 'limits',
    shares: 'nothing',
    doc: 'Maximum number of live queries that execute at once; the rest are queued',
  }),
  maxLiveMemory: setting({
    kind: size(1024 ** 2, 64 * gibibyte),
    fallback: 256 * 1024 ** 2,
    group: 'limits',
    shares: 'nothing',
    doc: 'Total memory for the results of live queries',
    note: 'When it runs out, a query can fail with BUSY. A single result may use 7/16 of this limit.',
  }),
  connectionCache: setting({
    kind: size(0, gibibyte),
    fallback: 256 * 1024 ** 2,
    group: 'limits',
    shares: 'nothing',
    doc: 'Memory that keeps databases open between sessions, with their schemas parsed; 0 turns this off',
    note: 'The default holds about 2000 databases of 40 tables.',
  }),
  maxStatisticsMemory: setting({
    kind: size(0, 32 * 1024 ** 2),
    fallback: 8 * 1024 ** 2,
    group: 'limits',
    shares: 'nothing',
    doc: 'Memory for the statistics that `dqlited statements` shows; 0 turns them off',
    note: 'The default holds about 4000 statements.',
  }),
  usageInterval: setting({
    kind: duration(10, hour),
    fallback: 50_000,
    group: 'limits',
    shares: 'nothing',
    doc: 'How often a server adds its counts of statements, rows and time to the totals of `dqlited database usage`',
  }),
  maxHandshakes: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 64,
    group: 'limits',
    shares: 'nothing',
    doc: 'Maximum TLS handshakes per second from one address, for clients without a valid certificate',
    note: 'Excess handshakes are delayed. Raise the limit if many password clients share one proxy and open a connection for each request.',
    hidden: true,
  }),
  maxMessageSize: setting({
    kind: size(65_536, gibibyte),
    fallback: 64 * 1024 ** 2,
    group: 'limits',
    shares: 'value',
    doc: 'Maximum size of a client message; a larger one closes the connection',
    note: 'Importing, copying or restoring a database needs at least 2MiB.',
  }),
  maxClientMemory: setting({
    kind: size(1024 ** 2, gibibyte),
    fallback: 512 * 1024 ** 2,
    group: 'limits',
    shares: 'nothing',
    doc: 'Total memory for the requests, prepared statements and unread responses of all clients',
    note: 'When it runs out, the server fails a request of the client that holds the most, or disconnects that client. With --memory-limit, it first makes clients wait.',
  }),
  maxStatementSize: setting({
    kind: size(1000, gibibyte),
    fallback: 16 * 1024 ** 2,
    group: 'limits',
    shares: 'value',
    doc: 'Maximum length of an SQL statement',
  }),
  maxValueSize: setting({
    kind: size(4096, gibibyte - 1),
    fallback: 256 * 1024 ** 2,
    group: 'limits',
    shares: 'value',
    doc: 'Maximum size of a string, blob or row',
  }),
  maxTemporarySize: setting({
    kind: size(1024 ** 2, 2 ** 40),
    fallback: 2 * gibibyte,
    group: 'limits',
    shares: 'value',
    doc: 'Total memory and disk space for temporary tables, sorting and large values, across all clients',
    note: 'Statements that write to a database are limited by the free disk space instead.',
  }),
  maxStatements: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 10_000,
    group: 'limits',
    shares: 'value',
    doc: 'Maximum number of prepared statements per connection',
  }),
  maxDatabases: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 100_000,
    group: 'limits',
    shares: 'value',
    doc: 'Maximum number of databases',
    note: 'An unused database takes about 4 KB of memory in addition to its content.',
  }),
  memoryLimit: optional({
    // Parsing accepts any size, because the smallest valid limit depends on --memory. `loadConfig`
    // checks the lower bound once both settings are known.
    kind: { ...size(minMemoryLimit, 2 ** 44), read: size(0, 2 ** 44).read },
    unset: 'the limit of its cgroup, if any',
    group: 'limits',
    shares: 'nothing',
    doc: 'Memory limit for the whole process; near it, new requests wait and eventually fail',
    note: 'Setting it lowers the defaults of --memory, --sql-threads and several client limits. See [the memory limit](../operations/memory.md#the-memory-limit).',
  }),
  memory: optional({
    kind: size(1024 ** 2, 2 ** 44),
    unset: 'half of the RAM, or a share of the memory limit; 16 MiB on a witness',
    group: 'limits',
    shares: 'nothing',
    doc: 'Size of the page cache; pages that do not fit are read from disk on demand',
    note: 'To limit the whole process, set --memory-limit instead.',
  }),
  maxDatabaseSize: optional({
    kind: size(65_536, 2 ** 44),
    unset: 'limited only by the disk',
    group: 'limits',
    shares: 'value',
    doc: 'Maximum size of a database; a write that would exceed it fails',
    note: 'Only the value on the leader applies.',
  }),
  maxTransactionPages: optional({
    kind: integer('N', 16, 2 ** 31),
    unset: 'limited only by disk space and memory',
    group: 'limits',
    shares: 'value',
    doc: 'Maximum number of 4096-byte pages that one transaction may change',
    note: 'See also [large transactions](../operations/running.md#large-transactions).',
  }),
  maxUncommittedTransactions: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 4096,
    group: 'limits',
    shares: 'nothing',
    doc: 'Maximum number of commits in flight per database; further writers wait',
    hidden: true,
  }),
  maxUncommittedPages: setting({
    kind: integer('N', 1, 1_000_000),
    fallback: 32_768,
    group: 'limits',
    shares: 'nothing',
    doc: 'Maximum number of changed pages in flight per database; further writers wait',
    hidden: true,
  }),
  maxReturningSize: setting({
    kind: size(4096, gibibyte),
    fallback: 16 * 1024 ** 2,
    group: 'limits',
    shares: 'value',
    doc: 'Maximum size of the result of a write with RETURNING',
  }),
  queryStallTimeout: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 60_000,
    group: 'limits',
    shares: 'value',
    doc: 'Abort a query whose client has read no rows for this long; 0 disables the timeout',
    live: true,
  }),
  engine: setting({
    kind: engineBuild,
    fallback: 'sqlite-wasm',
    group: 'storage',
    shares: 'value',
    doc: 'SQLite build that executes statements',
    note: 'sqlite-full adds FTS3, FTS4, Geopoly and sqlite-vec, and FILE.wasm your own [C extensions](../guides/extensions.md#c-extensions). The wa-sqlite build lacks the declared types of columns, R*Tree, the math functions and the functions that dqlited adds: see [the differences](compatibility.md#sqlites-modules-and-functions).',
  }),
  // The name is plural because `dqlited run` sets DQLITED_EXTENSION for another purpose.
  extensions: optional({
    kind: paths,
    unset: 'none',
    flag: '--extension <FILE>',
    repeatable: true,
    group: 'storage',
    shares: 'value',
    doc: 'JavaScript module that adds SQL functions and collations; can be repeated',
    note: 'The module runs with all the rights of the server. See [extensions](../guides/extensions.md).',
  }),
  diskBackend: setting({
    kind: choice(['auto', 'io_uring', 'thread', 'node']),
    fallback: 'auto',
    group: 'storage',
    shares: 'nothing',
    doc: 'I/O backend for writing the log; auto picks the fastest one available',
  }),
  resolveTimeout: setting({
    kind: time('MS', 0, hour),
    fallback: 120_000,
    group: 'operation',
    shares: 'nothing',
    doc: 'How long a starting server waits for its own name to resolve',
    hidden: true,
  }),
  stopTimeout: setting({
    kind: time('MS', 0, hour),
    fallback: 10_000,
    group: 'operation',
    shares: 'nothing',
    doc: 'How long to wait for requests in flight during shutdown',
  }),
  sqlThreads: setting({
    kind: integer('COUNT', 0, 256),
    fallback: defaultSqlThreads,
    group: 'operation',
    shares: 'nothing',
    doc: 'Maximum number of worker threads for long statements',
    note: 'A statement moves to a worker thread after about 3 ms, and waits if all are busy. The value 0 does not disable the threads, but lets a statement block the main thread for up to 3 s first.',
  }),
  commitDelay: setting({
    kind: time('MS', 0, 1000),
    fallback: 5,
    group: 'operation',
    shares: 'nothing',
    doc: 'How long a commit may wait to be batched with queued transactions; 0 disables the delay',
    note: 'A commit is delayed only while at least four other sessions are waiting to write to its database.',
  }),
  busyPoll: optional({
    kind: time('US', 0, 10_000),
    unset: '100, or 0 on a single CPU',
    group: 'operation',
    shares: 'nothing',
    doc: 'How long to poll for the next request after a response, in microseconds; 0 disables polling',
    note: 'Polling spends CPU time to cut the latency of clients that send one request at a time.',
  }),
  logLevel: setting({
    kind: choice(['error', 'warn', 'info', 'debug', 'trace', 'silent'], {
      warning: 'warn',
      off: 'silent',
    }),
    fallback: 'info',
    group: 'operation',
    shares: 'nothing',
    doc: 'Minimum level to log on stderr; the log is text on a terminal and JSON lines otherwise',
    note: 'The level trace is equivalent to debug combined with --trace 1.',
    live: true,
  }),
  trace: setting({
    kind: traced,
    fallback: [],
    group: 'operation',
    shares: 'nothing',
    doc: 'Trace to stderr: 1, or any of requests,sql,raft,peers,disk,snapshots,parameters',
    note: 'See [tracing](../operations/tracing.md). If this setting is absent, LIBDQLITE_TRACE applies.',
  }),
  slowStatement: setting({
    kind: time('MS', 0, 24 * hour),
    fallback: 1000,
    group: 'operation',
    shares: 'nothing',
    doc: 'Log a warning for statements that take longer than this; 0 disables the warning',
    note: 'The time includes waiting. The log shows the SQL without its values.',
    live: true,
  }),
  config: optional({
    kind: path('FILE'),
    unset: 'none',
    group: 'operation',
    shares: 'nothing',
    doc: 'YAML configuration file with one name: value line per setting',
  }),
} as const satisfies Record<string, Setting<never> | Setting>;

export type SettingName = keyof typeof settings;
type ValueOf<S> = S extends { kind: SettingKind<infer T>; fallback: infer F }
  ? undefined extends F
    ? T | undefined
    : T
  : never;

/** The parsed value of every setting. */
export type Settings = { readonly [Name in SettingName]: ValueOf<(typeof settings)[Name]> };

/** The names of all settings, in declaration order. */
export const settingNames = Object.keys(settings) as SettingName[];

/** Returns the definition of a setting, with the type of its value erased. */
export function settingOf(name: SettingName): Setting {
  return settings[name] as Setting;
}

/** Returns a setting's key in the configuration file, such as `data-dir`. */
export function fileKeyOf(name: SettingName): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** Looks up a setting by key. `data-dir`, `data_dir`, `dataDir` and `--data-dir` are equivalent. */
export function settingNamed(key: string): SettingName | undefined {
  const letters = key.replace(/[-_. ]/g, '').toLowerCase();
  return settingNames.find((name) => name.toLowerCase() === letters);
}

/** Returns a setting's environment variable, such as `DQLITED_DATA_DIR`. */
export function variableOf(name: SettingName): string {
  return `DQLITED_${fileKeyOf(name).replaceAll('-', '_').toUpperCase()}`;
}

/**
 * Returns a setting's flag and placeholder, as shown by `--help`. A boolean that defaults to true
 * gets a negated flag, such as `--no-bootstrap`.
 */
export function flagOf(name: SettingName): string {
  const { kind, fallback, flag: own } = settingOf(name);
  if (own !== undefined) return own;
  if (kind.placeholder !== '') return `--${fileKeyOf(name)} <${kind.placeholder}>`;
  return fallback === true ? `--no-${fileKeyOf(name)}` : `--${fileKeyOf(name)}`;
}
