import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { askControl } from '../../../src/observe/control.ts';
import { type ServerCommand, startServer } from '../../../test/support/server-process.ts';
import { SqlConnection } from '../../../test/support/sql-connection.ts';
import { surroundingsFor } from '../machine/surroundings.ts';
import type { ShopSize } from '../shop/database.ts';
import { dqlitedSystem, type System } from '../shop/systems.ts';
import type { RunningCluster } from '../systems/contestant.ts';
import { runLoad } from '../traffic/load.ts';

export interface Setup {
  /** Where to create the data directories and the archive. */
  readonly directory: string;
  /** The shop database as an SQLite file. */
  readonly file: string;
  readonly size: ShopSize;
}

/** How inserts are driven. */
export interface Inserts {
  readonly connections: number;
  /** Inserts per second. By default, each connection runs as fast as it can. */
  readonly rate?: number;
}

const timeoutMs = 60_000;
const pollMs = 5;

/** Three dqlited servers with an archive. */
export class ArchivedCluster {
  readonly name: string;
  readonly archive: string;
  readonly directories: string[] = [];
  readonly #setup: Setup;
  readonly #base: string;
  readonly #system: System;
  readonly #program: string;
  #cluster: RunningCluster | undefined;

  /** @param checkout runs the dqlited of this built checkout */
  constructor(name: string, setup: Setup, checkout: string) {
    this.name = name;
    this.#setup = setup;
    this.#base = mkdtempSync(join(setup.directory, `${name}-`));
    this.archive = mkdtempSync(join(this.#base, 'archive-'));
    this.#system = dqlitedSystem(name, checkout);
    this.#program = join(checkout, 'bin/dqlited');
  }

  get running(): RunningCluster {
    if (this.#cluster === undefined) throw new Error('the cluster has not started');
    return this.#cluster;
  }

  async start(): Promise<void> {
    const surroundings = await surroundingsFor({ syncDelayMs: 0, networkDelayMs: 0 }, this.#base);
    this.#cluster = await this.#system.contestant(this.archive).start({
      ...surroundings,
      newDirectory: async (id) => {
        const path = await surroundings.newDirectory(id);
        this.directories.push(path);
        return path;
      },
    });
  }

  async close(): Promise<void> {
    await this.#cluster?.stop();
    rmSync(this.#base, { recursive: true, force: true });
  }

  async importShop(): Promise<void> {
    await this.#system.fill(this.running, this.#setup.file, this.#setup.size);
  }

  dataBytes(): Promise<number> {
    return this.#system.dataBytes(this.running);
  }

  /** Inserts orders, each in a transaction of its own, and returns how many. */
  async insert({ connections, rate = 0 }: Inserts, durationMs: number): Promise<number> {
    const environment = {
      LOAD_ORDERS: String(this.#setup.size.orders),
      LOAD_CUSTOMERS: String(this.#setup.size.customers),
      LOAD_RATE: String(rate),
    };
    const { addresses } = this.running;
    const cell = { workload: 'shop-insert', connections };
    const { errors, operations } = await runLoad({ addresses, environment }, cell, durationMs);
    if (operations === 0) throw new Error(`no insert succeeded: ${JSON.stringify(errors)}`);
    return operations;
  }

  /** Inserts this many orders, one commit after another. */
  async insertInTurn(count: number): Promise<void> {
    const port = Number((await this.running.leader()).split(':').at(-1));
    const connection = await SqlConnection.open(port, 'bench');
    const sql = `INSERT INTO orders (ref, customer, created, total, note) VALUES (hex(randomblob(16)),
      1 + abs(random() % ${this.#setup.size.customers}), unixepoch(), abs(random() % 100000), hex(randomblob(30)))`;
    try {
      for (let done = 0; done < count; done++) await connection.exec(sql);
    } finally {
      connection.close();
    }
  }

  /** Returns the position of a follower in `running.servers`. */
  async follower(): Promise<number> {
    const leader = await this.running.leader();
    return this.running.addresses.findLastIndex((address) => address !== leader);
  }

  /** Waits until a server has applied the leader's whole log. */
  async untilCurrent(at: number): Promise<void> {
    await this.#untilApplied(at, await this.#lastIndex());
  }

  /** Starts a server again, and returns how long it takes to apply the leader's whole log. */
  async timeStart(at: number): Promise<number> {
    const lastIndex = await this.#lastIndex();
    const beganAt = performance.now();
    this.running.servers[at] = await startServer(this.running.commands[at] as ServerCommand);
    await this.#untilApplied(at, lastIndex);
    return performance.now() - beganAt;
  }

  /** Returns how long it takes to restore the database, by default to its latest state. */
  async timeRestore(at?: Date): Promise<number> {
    const file = join(this.#base, 'restored.db');
    const time = at === undefined ? [] : ['--at', at.toISOString()];
    const args = ['restore', '--from', this.archive, ...time, '--database', 'bench', file];
    const beganAt = performance.now();
    await promisify(execFile)(this.#program, args);
    const tookMs = performance.now() - beganAt;
    rmSync(file);
    return tookMs;
  }

  async #lastIndex(): Promise<number> {
    const leader = this.running.addresses.indexOf(await this.running.leader());
    return (await this.#status(leader)).lastIndex;
  }

  async #untilApplied(at: number, index: number): Promise<void> {
    while ((await this.#status(at)).appliedIndex < index) await pause(pollMs);
  }

  #status(at: number) {
    return askControl(this.directories[at] ?? '', 'status', timeoutMs);
  }
}
