/** The settings of a server: see docs/configuration.md. `npm run docs` prints this file. */
export interface ServerSettings {
  /**
   * Address at which clients and other servers reach this server.
   * Clients compare addresses as strings: give exactly the one that they dial, never 0.0.0.0.
   * Default: `127.0.0.1:9001`
   */
  readonly address?: string;
  /**
   * Address on which this server listens, if it is not --address.
   * For example 0.0.0.0:9001 in a container.
   * Default: the value of --address
   */
  readonly listen?: string;
  /**
   * Address on which this server listens for HTTP alone.
   * Without TLS, programs on other machines get only metrics and health there.
   * Default: none: HTTP is spoken on the port for all clients
   */
  readonly http?: string;
  /**
   * Whether this server speaks HTTP on the port for all clients.
   * The address of --http speaks it in any case.
   * Default: `true`
   */
  readonly httpOnMainPort?: boolean;
  /**
   * Whether an unknown name in double quotes counts as a string.
   * Switch it off on all servers, so that a misspelt column is an error. Views and triggers that rely on it then fail.
   * Default: `true`
   */
  readonly doubleQuotedStrings?: boolean;
  /**
   * Whether clients of libSQL get SQLITE_CONSTRAINT_UNIQUE instead of SQLITE_CONSTRAINT.
   * The same for all extended result codes.
   * Default: `false`
   */
  readonly extendedErrorCodes?: boolean;
  /**
   * Data directory: holds the log, the snapshots, and the id and address of this server.
   * The server creates a missing directory.
   * Default: `data`
   */
  readonly dataDir?: string;
  /**
   * Id of this server in the cluster; it never changes.
   * It has no effect with --cluster. Never use an id again, not even after the data directory was emptied.
   * Default: 1 for the first server of a cluster, a generated number for the others
   */
  readonly id?: number | bigint;
  /**
   * Number of the rack, zone or site of this server.
   * The leader spreads the voters over the failure domains.
   * Default: `0`
   */
  readonly failureDomain?: number | bigint;
  /**
   * Directory with tls.crt, tls.key and ca.crt, in place of the next three settings.
   * `dqlited cert init` makes one for each server. It lies outside the data directory, and survives its loss.
   * Default: the path of the data directory with "-tls" behind it, if there are certificates
   */
  readonly tlsDir?: string;
  /**
   * Certificate of this server, with those that lead to its CA; switches on TLS.
   * PEM files: `dqlited cert init` makes them. They are read again when one changes, and on SIGHUP.
   * Default: none: connections are in plain text
   */
  readonly tlsCert?: string;
  /**
   * Private key of the certificate.
   * Default: none
   */
  readonly tlsKey?: string;
  /**
   * Certificates of the CAs that sign the certificates of servers and clients.
   * While you change the CA, give both, as two files or in one file.
   * Default: none
   */
  readonly tlsCa?: string | readonly string[];
  /**
   * With a certificate: whether this server refuses connections in plain text.
   * optional is for the change to TLS: this server then also dials others in plain text if they speak no TLS.
   * Default: `required`
   */
  readonly tls?: 'required' | 'optional';
  /**
   * YAML file that says who may do what: see docs/security.md.
   * Default: none: everybody who is let in may do everything
   */
  readonly access?: string;
  /**
   * Wrong passwords a second that one address may send; after more, it cannot connect for 10 s.
   * Members, and addresses with a login in the last day, can always connect.
   * Default: `10`
   */
  readonly maxWrongPasswords?: number;
  /**
   * Serve dqlite's protocol to other machines without TLS: whoever reaches the port may do everything.
   * For a trusted network. Over HTTP, other machines still get only metrics and health.
   * Default: `false`
   */
  readonly insecure?: boolean;
  /**
   * Ed25519 public keys that sign the tokens of clients: see docs/security.md.
   * Data then needs a token, a password or a certificate, also on this machine.
   * Default: none: there are no tokens
   */
  readonly jwtKeyFile?: string | readonly string[];
  /**
   * Audiences that stand for this cluster in the claim aud of a token.
   * A token without that claim is accepted in any case.
   * Default: none: tokens with the claim aud are refused
   */
  readonly jwtAudience?: string | readonly string[];
  /**
   * Certificate for the address of --http, with those that lead to its CA.
   * Default: that of --tls-cert
   */
  readonly httpTlsCert?: string;
  /**
   * Private key of the certificate for --http.
   * Default: none
   */
  readonly httpTlsKey?: string;
  /**
   * Further host names under which this server answers HTTP without TLS.
   * Default: none
   */
  readonly httpHost?: string | readonly string[];
  /**
   * Web pages that may use HTTP and WebSockets.
   * Default: none
   */
  readonly httpOrigin?: string | readonly string[];
  /**
   * Proxies that may bring clients over plain HTTP, and whose X-Forwarded-For counts.
   * Their clients need a password or a token.
   * Default: none
   */
  readonly trustedProxy?: string | readonly string[];
  /**
   * Whether the first label of the host names the database of a URL that names none.
   * Default: `false`
   */
  readonly databaseByHost?: boolean;
  /**
   * Addresses of all servers of the cluster, the same list on each of them, this one included.
   * Empty servers found the cluster when all of them answer; later ones join it. One DNS name may stand for all: see [operations](operations.md#start-a-cluster).
   * Default: none: only a server with a local address starts a cluster of its own
   */
  readonly cluster?: string | readonly string[];
  /**
   * Whether the servers of --cluster that do not answer may be left out of a new cluster.
   * Give it to one server, once, and only when the others have no data that you need. A server with data ignores it.
   * Default: `false`
   */
  readonly newCluster?: boolean;
  /**
   * Addresses of servers in the cluster that this server joins, or a token; one address is enough.
   * With a token of `dqlited cluster invite` this server also gets its certificate, into --tls-dir. It may stay in the configuration: a member uses it only when addresses have changed.
   * Default: none
   */
  readonly join?: string | readonly string[];
  /**
   * Whether a server with a local address and an empty data directory starts a new cluster.
   * If not, it waits until `dqlited cluster add` adds it to a cluster.
   * Default: `true`
   */
  readonly bootstrap?: boolean;
  /**
   * Whether this server only votes and keeps the data: it serves no clients, and does not stay leader.
   * For a small third machine: see [operations](operations.md#two-servers-and-a-witness).
   * Default: `false`
   */
  readonly witness?: boolean;
  /**
   * Longest time that a message between servers usually takes, in milliseconds.
   * Without it, [failover](operations.md#when-the-leader-changes) is quicker and adapts to the network, and only the longest timeouts follow the default. With it, the election timeout is 15 times as long, the heartbeat interval 1.5 times, and the election after the death of a leader starts after about 5 times. Give all servers the same value.
   * Default: `200`
   */
  readonly networkLatency?: number | string;
  /**
   * How often the servers compare their databases, in milliseconds; 0: never.
   * Give all servers the same value.
   * Default: `3600000`
   */
  readonly fingerprintInterval?: number | string;
  /**
   * Wanted number of voters; must be odd.
   * Of n voters (n-1)/2 may fail. Servers that are neither voters nor standbys are spares.
   * Default: `3`
   */
  readonly voters?: number;
  /**
   * Wanted number of standbys: they hold the data, and replace voters that are lost.
   * Default: `3`
   */
  readonly standbys?: number;
  /**
   * Whether the leader assigns the roles of the members.
   * If not, only `dqlited cluster assign` changes roles. The settings of the current leader apply.
   * Default: `true`
   */
  readonly roleManagement?: boolean;
  /**
   * How often the leader checks the members and their roles, in milliseconds.
   * Default: `1000`
   */
  readonly roleInterval?: number | string;
  /**
   * The leader removes a member that has not answered for this time, in milliseconds; 0: never.
   * A voter is removed only after it is replaced, so the majority is never lost. A removed server comes back with an empty data directory. The time begins again when another server leads.
   * Default: `0`
   */
  readonly forgetAfter?: number | string;
  /**
   * Followers that a commit does not need get new entries this often, in milliseconds; 0: at once.
   * That saves them processor time and syncs. When a needed follower stalls, a write waits for up to a fifth of this time longer.
   * Default: `50`
   */
  readonly followerBatchInterval?: number | string;
  /**
   * A leader hands over leadership when its disk is slow for this time, in milliseconds; 0: never.
   * A disk is slow when an append to the log takes at least 5 ms, and at least four times as long as the quickest voter takes to answer. A server does this at most once a minute.
   * Default: `5000`
   */
  readonly slowDiskHandover?: number | string;
  /**
   * Number of log entries after which the server writes a snapshot.
   * A smaller one means faster restarts, and more writing.
   * Default: `4096`
   */
  readonly snapshotThreshold?: number;
  /**
   * Number of log entries that stay in the log after a snapshot; at least --snapshot-threshold.
   * A follower that lacks more gets pages instead.
   * Default: `8192`
   */
  readonly snapshotTrailing?: number;
  /**
   * Size of the log, in bytes, after which the server writes a snapshot.
   * After a snapshot at most this much of the older log stays; with databases above 64 MiB, up to their size. Databases of eight times this size get a checkpoint after 1/32 of it, so that a start is short.
   * Default: `128MiB`
   */
  readonly maxLogSize?: number | string;
  /**
   * How much older log the leader keeps for a server that catches up after a snapshot, in bytes.
   * A server that lacks more gets another snapshot. The leader keeps nothing for it while the disk is full.
   * Default: `4GiB`
   */
  readonly maxCatchUpLog?: number | string;
  /**
   * Whether a server with a damaged log moves the damaged files aside and starts.
   * If not, it refuses to start. This server may lose acknowledged writes: use the setting only when other servers have them.
   * Default: `false`
   */
  readonly autoRecovery?: boolean;
  /**
   * How often the server reads all of its files to find what the disk has lost; 0: never.
   * The first time is an hour after its start. Damage is repaired from memory or other servers.
   * Default: `7 days`
   */
  readonly scrubInterval?: number | string;
  /**
   * How long the change feeds keep a commit.
   * Default: `1 day`
   */
  readonly changesKeep?: number | string;
  /**
   * Disk space for all change feeds; beyond it the oldest commits leave early.
   * Default: `1GiB`
   */
  readonly changesMaxSize?: number | string;
  /**
   * Where the cluster keeps its archive, from which every moment can be restored.
   * A directory, or s3://BUCKET/PATH. Give all servers the same value: see docs/backup.md.
   * Default: no archive
   */
  readonly backupTo?: string;
  /**
   * How long a write may wait until it is in the archive.
   * Each interval with writes costs one request to the bucket.
   * Default: `1 s`
   */
  readonly backupInterval?: number | string;
  /**
   * How far back the databases can be restored; older parts of the archive are removed.
   * Default: `30 days`
   */
  readonly backupKeep?: number | string;
  /**
   * File with the key that encrypts the archive: 64 hexadecimal digits.
   * `openssl rand -hex 32` makes one. Keep a copy elsewhere: restores need it.
   * Default: the archive is not encrypted
   */
  readonly backupKeyFile?: string;
  /**
   * URL of the S3 server, if it is not that of Amazon.
   * Default: that of Amazon
   */
  readonly backupEndpoint?: string;
  /**
   * Region of the bucket.
   * Default: the region in the configuration of AWS
   */
  readonly backupRegion?: string;
  /**
   * How long a write waits for other writers before "database is locked", in milliseconds.
   * Default: `5000`
   */
  readonly busyTimeout?: number | string;
  /**
   * An open transaction without requests is rolled back after this time, in ms; 0: never.
   * An open transaction keeps other writers waiting, or old pages in memory.
   * Default: `30000`
   */
  readonly idleTransactionTimeout?: number | string;
  /**
   * A statement is interrupted after this time, in milliseconds; 0: never.
   * Raise it before you index a large table.
   * Default: `60000`
   */
  readonly statementTimeout?: number | string;
  /**
   * Largest number of clients that have a database open at the same time.
   * The server accepts 64 connections more, for other servers and for operators. When there are too many, it closes connections on which no request has arrived. Each connection needs a file descriptor: see LimitNOFILE.
   * Default: `20000`
   */
  readonly maxConnections?: number;
  /**
   * Largest number of open feeds and live queries.
   * Default: `10000`
   */
  readonly maxSubscriptions?: number;
  /**
   * Shortest pause between two runs of a live query, in milliseconds.
   * Default: `20`
   */
  readonly liveInterval?: number | string;
  /**
   * Largest number of live queries that run at the same time; the others wait for their turn.
   * Only a quarter of them may have a large result or take long, so that small queries stay prompt.
   * Default: `32`
   */
  readonly maxLiveRuns?: number;
  /**
   * Memory for the results of all live queries together.
   * When it is used up, the server evicts results that it has already sent. If that is not enough, a query ends with BUSY. One result may take 7/16 of it.
   * Default: `256MiB`
   */
  readonly maxLiveMemory?: number | string;
  /**
   * TLS handshakes a second with the clients of one address that show no accepted certificate.
   * Further ones wait. Raise it when many clients with passwords come through one proxy, with a connection for each request.
   * Default: `64`
   */
  readonly maxHandshakes?: number;
  /**
   * Longest message of a client; after a longer message the connection is closed.
   * Default: `64MiB`
   */
  readonly maxMessageSize?: number | string;
  /**
   * Memory for messages, prepared statements and unread answers of all clients together.
   * When it is used up, the client that holds the most fails or is disconnected.
   * Default: `512MiB`
   */
  readonly maxClientMemory?: number | string;
  /**
   * Longest SQL statement; a longer statement fails.
   * Default: `16MiB`
   */
  readonly maxStatementSize?: number | string;
  /**
   * Longest text, blob or row.
   * Default: `256MiB`
   */
  readonly maxValueSize?: number | string;
  /**
   * Room for temporary tables, sorting and long values of all clients together.
   * It is in memory, and on the disk when that is full. A statement that would need more fails alone. Statements that write to a database may use as much of the disk as is free.
   * Default: `2GiB`
   */
  readonly maxTemporarySize?: number | string;
  /**
   * Largest number of prepared statements of one connection.
   * Default: `10000`
   */
  readonly maxStatements?: number;
  /**
   * Largest number of databases.
   * One that was only opened does not count. Each takes about 20 KB of memory, and its contents.
   * Default: `100000`
   */
  readonly maxDatabases?: number;
  /**
   * Memory for the whole process; near this limit new requests wait, and then fail.
   * It lowers the defaults of --memory, --sql-threads and several limits on clients: see [the memory limit](operations.md#the-memory-limit).
   * Default: none; the server sizes itself for the limit of its cgroup
   */
  readonly memoryLimit?: number | string;
  /**
   * Memory for pages of databases; pages that do not fit are read from the disk when somebody needs them.
   * A small write fails if the pages that changed since the last checkpoint would take twice this memory. To bound the whole process, set --memory-limit instead.
   * Default: half of the memory of the machine, or a share of the memory limit; 16 MiB on a witness
   */
  readonly memory?: number | string;
  /**
   * Largest size of one database; a write that needs more fails.
   * The limit of the leader counts.
   * Default: no limit but the disk
   */
  readonly maxDatabaseSize?: number | string;
  /**
   * Largest number of pages that one transaction may change; a page has 4096 bytes.
   * See also [large transactions](operations.md#large-transactions).
   * Default: no limit but --memory
   */
  readonly maxTransactionPages?: number;
  /**
   * Transactions of one database that may wait for their commit before further writers wait.
   * Default: `4096`
   */
  readonly maxUncommittedTransactions?: number;
  /**
   * Pages of one database that uncommitted transactions may have changed before further writers wait.
   * Default: `32768`
   */
  readonly maxUncommittedPages?: number;
  /**
   * Largest result of a writing statement with RETURNING.
   * Default: `16MiB`
   */
  readonly maxReturningSize?: number | string;
  /**
   * A query whose client reads no rows is ended after this time, in milliseconds; 0: never.
   * Default: `60000`
   */
  readonly queryStallTimeout?: number | string;
  /**
   * Build of SQLite that runs the statements.
   * With wa-sqlite clients do not get the types of date and boolean columns.
   * Default: `sqlite-wasm`
   */
  readonly engine?: 'sqlite-wasm' | 'wa-sqlite';
  /**
   * How the server writes its log; auto takes the fastest way that works on this machine.
   * Default: `auto`
   */
  readonly diskBackend?: 'auto' | 'io_uring' | 'thread' | 'node';
  /**
   * How long a stopping server waits for requests that are under way, in milliseconds.
   * Default: `10000`
   */
  readonly stopTimeout?: number | string;
  /**
   * Threads for long SQL statements, started when they are needed; 0: all run on the main thread.
   * When all are busy, the next long statement waits. The last quarter of the threads is for clients that have none; all connections of one user, or from one host, count as one client.
   * Default: `32`
   */
  readonly sqlThreads?: number;
  /**
   * How long a commit may wait for the next transactions of a long queue, in milliseconds; 0: never.
   * A commit waits only while at least four other sessions wait for the write lock of its database. Their transactions then share one write to the disks, and the queue moves faster.
   * Default: `5`
   */
  readonly commitDelay?: number | string;
  /**
   * How long the server stays awake for the next request after an answer, in microseconds; 0: never.
   * The server stays awake only while requests arrive that quickly. Clients that wait for each answer get faster, for processor time that would be idle.
   * Default: 100, or 0 with only one processor
   */
  readonly busyPoll?: number | string;
  /**
   * Lowest level of the log on stderr; a terminal gets readable text, others get JSON lines.
   * trace means debug together with --trace 1.
   * Default: `info`
   */
  readonly logLevel?: 'error' | 'warn' | 'info' | 'debug' | 'trace' | 'silent';
  /**
   * Trace on stderr: 1, or some of requests,sql,raft,peers,disk,snapshots,parameters.
   * See docs/tracing.md. Without this setting LIBDQLITE_TRACE applies.
   * Default: `0`
   */
  readonly trace?: string | readonly string[];
  /**
   * Statements that take longer than this, in milliseconds, are logged as warnings; 0: none.
   * The time includes waiting. The log gets the beginning of the SQL text, with the values in it, but no parameters.
   * Default: `1000`
   */
  readonly slowStatement?: number | string;
  /**
   * YAML file with lines "name: value"; the names are those of the flags, without --.
   * Default: no file
   */
  readonly config?: string;
}
