import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '../../../src/client/index.ts';
import { DatabaseConnection } from '../../../src/client/internal.ts';
import { connectTo } from '../../../src/runtime/native/endpoints.ts';
import { connectToLeader, ServerList } from '../../../src/wire/leader.ts';

/** A quantity that the benchmark grows. The database `app` has a table `t(x)` from the beginning. */
export interface Axis {
  /** The smaller of the two sizes. */
  readonly size: number;
  readonly flags?: readonly string[];
  /** Stores the data, before the servers are restarted. */
  fill?(leader: string, size: number): Promise<void>;
  /** Connects clients after the restart and after the failover, and returns their disconnection. */
  attach?(servers: readonly string[], size: number): Promise<() => void>;
  /** How long the servers appear to have been off. */
  offMs?(size: number): number;
}

const hourMs = 3_600_000;
const clientsAtOnce = 12;

/** Runs a script over HTTP. */
export async function runSql(server: string, database: string, sql: string): Promise<void> {
  const response = await fetch(`http://${server}/${database}`, { method: 'POST', body: sql });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
}

async function forEach(count: number, work: (number: number) => Promise<void>): Promise<void> {
  let next = 0;
  const client = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: clientsAtOnce }, client));
}

function addTenants(leader: string, count: number): Promise<void> {
  const sql = 'CREATE TABLE t(x); INSERT INTO t VALUES (1)';
  return forEach(count, (number) => runSql(leader, `tenant${number}`, sql));
}

export const axes: Readonly<Record<string, Axis>> = {
  databases: { size: 1000, fill: addTenants },
  tables: {
    size: 200,
    fill(leader, size) {
      const tables = Array.from({ length: size }, (_, i) => `CREATE TABLE t${i}(x);`);
      return runSql(leader, 'app', `BEGIN; ${tables.join('')} COMMIT`);
    },
  },
  connections: {
    size: 500,
    async attach(servers, size) {
      const list = new ServerList(servers, connectTo);
      const connections: DatabaseConnection[] = [];
      await forEach(size, async () => {
        const leader = await connectToLeader(list, undefined);
        connections.push(await DatabaseConnection.open(leader, 'app', undefined));
      });
      return () => {
        for (const connection of connections) connection.close();
      };
    },
  },
  'live-queries': {
    size: 200,
    async attach(servers, size) {
      const database = await connect({ servers: [...servers], database: 'app' });
      await forEach(size, (number) => {
        return new Promise((resolve, reject) => {
          const follow = async (): Promise<void> => {
            for await (const _ of database.live('SELECT x FROM t WHERE rowid = ?', [number]))
              resolve();
          };
          follow().catch(reject);
        });
      });
      return () => database.close();
    },
  },
  'archive-objects': {
    size: 100,
    flags: ['--backup-interval', '100ms'],
    async fill(leader, size) {
      await runSql(leader, 'objects', 'CREATE TABLE t(x); INSERT INTO t VALUES (1)');
      for (let count = 0; count < size; count++) {
        // The archive would merge smaller objects.
        await runSql(leader, 'objects', 'UPDATE t SET x = randomblob(70000)');
        await pause(100);
      }
    },
  },
  'hours-off': {
    size: 30,
    fill: (leader) => addTenants(leader, 1000),
    offMs: (hours) => hours * hourMs,
  },
};
