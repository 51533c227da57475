import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { DatabaseConnection } from '../../../src/client/internal.ts';
import { connectTo } from '../../../src/runtime/native/endpoints.ts';
import { connectToLeader, ServerList } from '../../../src/wire/leader.ts';
import { program } from '../../../test/support/daemon.ts';
import { type Contestant, dqliteServers, type RunningCluster } from '../systems/contestant.ts';
import { importFile } from '../systems/import.ts';
import { cKind, ourKind } from '../systems/kinds.ts';
import { postgres } from '../systems/postgres.ts';
import { rqlite } from '../systems/rqlite.ts';
import { type ShopSize, shopInPostgres, shopInSqlite } from './database.ts';

/** What a cluster's leader has counted since it started. */
export interface Counters {
  readonly logBytes?: number | undefined;
  /** Snapshots or, in PostgreSQL, checkpoints. */
  readonly snapshots?: number | undefined;
}

/** A database system that can hold the shop database. */
export interface System {
  readonly name: string;
  /** Whether a transaction can span several requests. */
  readonly hasTransactions: boolean;
  /** Whether a cluster replaces a dead leader without further software. */
  readonly failsOver: boolean;
  /** Turns the settings for concurrent transactions on or off, if the system needs any. */
  setConcurrent?(cluster: RunningCluster, isOn: boolean): Promise<unknown>;
  /** @param archive the directory for continuous backup, if the system has that */
  contestant(archive?: string): Contestant;
  /** @param file the shop database as an SQLite file */
  fill(cluster: RunningCluster, file: string, size: ShopSize): Promise<unknown>;
  counters(cluster: RunningCluster): Promise<Counters>;
  dataBytes(cluster: RunningCluster): Promise<number>;
}

const sizeQuery = 'SELECT page_count * page_size FROM pragma_page_count, pragma_page_size';

/** @param checkout runs the dqlited of this built checkout */
export function dqlitedSystem(name: string, checkout?: string): System {
  const command = checkout === undefined ? program : join(checkout, 'bin/dqlited');
  const run = ({ addresses }: RunningCluster, ...args: string[]) =>
    promisify(execFile)(command, [...args, '--servers', addresses.join()]);
  return {
    name,
    hasTransactions: true,
    failsOver: true,
    setConcurrent: (cluster, isOn) =>
      Promise.all([
        run(cluster, 'database', 'set', 'bench', 'transactions', isOn ? 'concurrent' : 'locking'),
        run(cluster, 'database', 'set', 'bench', 'ids', isOn ? 'reserved' : 'ordered'),
      ]),
    contestant: (archive) => dqliteServers(name, ourKind({ archive, checkout })),
    fill: (cluster, file) => importFile(cluster, file, command, 'bench'),
    async counters(cluster) {
      const metrics = await askLeader(cluster, '/metrics');
      const metric = (one: string): number =>
        Number(new RegExp(`^${one}\\S* (\\S+)$`, 'm').exec(metrics)?.[1] ?? 0);
      return {
        logBytes: metric('dqlited_log_appended_bytes_total'),
        snapshots: metric('dqlited_snapshot_duration_seconds_count'),
      };
    },
    dataBytes: (cluster) => sqliteBytes(command, cluster),
  };
}

/** The system's C dqlite, which is filled through SQL. Timing its failover would need `/readyz`. */
export function cSystem(): System {
  // Longer timeouts keep the leader in office while it builds an index.
  const kind = cKind(undefined, ['latency=2000']);
  const open = async ({ addresses }: RunningCluster): Promise<DatabaseConnection> => {
    const leader = await connectToLeader(new ServerList(addresses, connectTo), undefined);
    return DatabaseConnection.open(leader, 'bench');
  };
  return {
    name: kind.name,
    hasTransactions: true,
    failsOver: false,
    contestant: () => dqliteServers(kind.name, kind),
    async fill(cluster, _file, size) {
      const connection = await open(cluster);
      const inMemory = ['PRAGMA cache_size = -262144', 'PRAGMA temp_store = MEMORY'];
      for (const statement of [...inMemory, ...shopInSqlite(size)]) {
        await connection.exec(statement, []);
      }
      connection.close();
    },
    counters: async () => ({}),
    dataBytes: (cluster) => sqliteBytes(program, cluster),
  };
}

export function postgresSystem(): System {
  const contestant = postgres();
  const psql = async (cluster: RunningCluster, ...statements: string[]): Promise<number> => {
    const url = `postgres://bench@${await cluster.leader()}/postgres`;
    const args = [
      '-XAt',
      '-v',
      'ON_ERROR_STOP=1',
      ...statements.flatMap((one) => ['-c', one]),
      url,
    ];
    return Number((await promisify(execFile)('psql', args)).stdout);
  };
  return {
    name: contestant.name,
    hasTransactions: true,
    failsOver: false,
    contestant: () => contestant,
    fill: (cluster, _file, size) => psql(cluster, ...shopInPostgres(size)),
    async counters(cluster) {
      const checkpoints =
        Number(/\d+/.exec(contestant.name)) < 17
          ? 'SELECT checkpoints_timed + checkpoints_req FROM pg_stat_bgwriter'
          : 'SELECT num_timed + num_requested FROM pg_stat_checkpointer';
      return {
        logBytes: await psql(cluster, "SELECT pg_current_wal_lsn() - '0/0'"),
        snapshots: await psql(cluster, checkpoints),
      };
    },
    dataBytes: (cluster) => psql(cluster, "SELECT pg_database_size('postgres')"),
  };
}

export function rqliteSystem(): System {
  const contestant = rqlite();
  return {
    name: contestant.name,
    hasTransactions: false,
    failsOver: true,
    contestant: () => contestant,
    fill: async (cluster, file) => contestant.importFile?.(cluster, file),
    // rqlite does not count the bytes of its log.
    counters: async (cluster) => ({
      snapshots: JSON.parse(await askLeader(cluster, '/debug/vars')).store.num_snapshots,
    }),
    async dataBytes(cluster) {
      const path = `/db/query?q=${encodeURIComponent(sizeQuery)}`;
      return JSON.parse(await askLeader(cluster, path)).results[0].values[0][0];
    },
  };
}

async function sqliteBytes(command: string, { addresses }: RunningCluster): Promise<number> {
  const args = ['sql', 'bench', sizeQuery, '--servers', addresses.join()];
  return Number(/\d+/.exec((await promisify(execFile)(command, args)).stdout)?.[0]);
}

async function askLeader(cluster: RunningCluster, path: string): Promise<string> {
  const url = `http://${await cluster.leader()}${path}`;
  // A kept connection may have been closed by the server during a measurement.
  const headers = { connection: 'close' };
  const response = await fetch(url, { headers });
  const text = await response.text();
  if (!response.ok) throw new Error(`${url}: ${text}`);
  return text;
}
