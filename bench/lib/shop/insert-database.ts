import { execFileSync } from 'node:child_process';
import { copyFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { program } from '../../../test/support/daemon.ts';
import { cpuTimeUs, mainThreadCpuTimeUs } from '../machine/processes.ts';
import { surroundingsFor } from '../machine/surroundings.ts';
import type { Kind } from '../systems/kinds.ts';
import { ThreeServers } from '../systems/three-servers.ts';
import { type BatchLoad, prepareTables, startBatchLoad } from '../traffic/load.ts';
import { shopFile, shopSize } from './database.ts';
import { hardwareKinds } from './hardware.ts';

/** Unlike an order, a message has a foreign key and fires a trigger. See load/chat.go. */
const chatTables = `CREATE TABLE rooms (id INTEGER PRIMARY KEY, name TEXT, latest INT);
  CREATE TABLE messages (id INTEGER PRIMARY KEY AUTOINCREMENT, room INT NOT NULL REFERENCES rooms,
    sent TEXT DEFAULT CURRENT_TIMESTAMP, body TEXT);
  CREATE INDEX by_room ON messages (room);
  INSERT INTO rooms SELECT value, 'room ' || value, NULL FROM generate_series(1, 2000);
  INSERT INTO messages (room, body)
    SELECT 1 + abs(random() % 2000), hex(randomblob(100)) FROM generate_series(1, 50000);
  CREATE TRIGGER posted AFTER INSERT ON messages
    BEGIN UPDATE rooms SET latest = new.id WHERE id = new.room; END;`;

/** The shop and the chat tables in one database, on which the CPU time of statements is measured. */
export class InsertDatabase {
  readonly #directory: string;
  readonly #file: string;
  readonly #environment: Record<string, string>;

  /** @param directory a scratch directory inside the one that caches the shop */
  constructor(directory: string, orders: number) {
    const size = shopSize(orders, Math.floor(orders / 10));
    this.#directory = directory;
    this.#file = join(directory, 'bench.db');
    this.#environment = { LOAD_ORDERS: `${size.orders}`, LOAD_CUSTOMERS: `${size.customers}` };
    copyFileSync(shopFile(dirname(directory), size), this.#file);
    execFileSync('sqlite3', [this.#file, chatTables]);
  }

  /** Starts a cluster with this database, and adds it to the clusters that the caller has to stop. */
  async serve(kind: Kind, running: ThreeServers[]): Promise<ThreeServers> {
    const commandOf: Kind['commandOf'] = (place) => {
      const command = kind.commandOf(place);
      // Busy polling would count idle time as CPU time.
      return { ...command, environment: { ...command.environment, DQLITED_BUSY_POLL: '0' } };
    };
    const surroundings = await surroundingsFor(hardwareKinds.loopback, this.#directory);
    const cluster = await ThreeServers.start({ ...kind, commandOf }, surroundings);
    running.push(cluster);
    const args = ['import', '--servers', cluster.addresses.join(), 'bench', this.#file];
    execFileSync(program, [...args, '--yes', '--skip-check'], { stdio: 'pipe' });
    await prepareTables(cluster);
    return cluster;
  }

  load({ addresses }: ThreeServers, workload: string, connections: number): BatchLoad {
    return startBatchLoad({ addresses, environment: this.#environment }, { workload, connections });
  }
}

/** Returns the CPU time so far of all servers and of the leader's main thread, in microseconds. */
export async function usageOf(cluster: ThreeServers) {
  const { addresses, servers } = cluster;
  const leader = servers[addresses.indexOf(await cluster.leader())];
  if (leader === undefined) throw new Error('the leader is not one of the servers');
  const all = servers.reduce((sum, { processId }) => sum + cpuTimeUs(processId), 0);
  return { all, leader, main: mainThreadCpuTimeUs(leader.processId) };
}
