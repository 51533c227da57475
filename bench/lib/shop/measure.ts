import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { until } from '../../../test/support/until.ts';
import type { Conditions } from '../comparison/cells.ts';
import { spreadOf } from '../comparison/report.ts';
import { surroundingsFor } from '../machine/surroundings.ts';
import type { RunningCluster } from '../systems/contestant.ts';
import { goClient, timeFailover } from '../systems/leader-faults.ts';
import { type LoadReport, prepareTables, runLoad } from '../traffic/load.ts';
import type { ShopSize } from './database.ts';
import { hardwareUse, type Probe, shortestRoundTripMs } from './hardware.ts';
import {
  deviceWriteBytes,
  diskWriteBytes,
  filesBelow,
  loopbackBytes,
  watchDirectories,
} from './meters.ts';
import type { System } from './systems.ts';
import { cellOf, type ShopCell } from './workloads.ts';

/** The figures that a measurement can yield. Bytes are per operation. */
export interface Figures {
  readonly perSecond: number;
  readonly p99Ms: number;
  readonly networkBytes?: number | undefined;
  readonly logBytes?: number | undefined;
  /** What the median server wrote. This leaves out the server that also writes the archive. */
  readonly diskBytes?: number | undefined;
  /** A third of what reached the block device, less the growth of the archive. */
  readonly deviceBytes?: number | undefined;
  readonly archivedLogBytes?: number | undefined;
  /** The growth of the whole archive, with any snapshots that were uploaded meanwhile. */
  readonly archiveBytes?: number | undefined;
  readonly snapshots?: number | undefined;
  /** The largest size of a data directory, as a multiple of the size of the data. */
  readonly peakRatio?: number | undefined;
}

export interface Sample extends Figures {
  readonly system: string;
  readonly cell: string;
  /** Set if dqlited had the settings `transactions concurrent` and `ids reserved`. */
  readonly isConcurrent?: true;
  readonly errors: LoadReport['errors'];
}

export interface Setup {
  /** Where to create the data directories. */
  readonly directory: string;
  /** The shop database as an SQLite file. */
  readonly file: string;
  readonly size: ShopSize;
  readonly hardware: Conditions;
  readonly log: (line: string) => void;
}

const probeMs = 1000;
/** Long enough for the last commit to reach every server and the archive. */
const settleMs = 3000;
const maxSettleMs = 30_000;
/** A cluster that writes no more than this in `settleMs` counts as idle. */
const idleBytes = 256 * 1024;

/** A running cluster that holds the shop database. */
export class Shop {
  readonly #system: System;
  readonly #setup: Setup;
  readonly #directories: string[] = [];
  readonly #closers: (() => unknown)[] = [];
  #cluster!: RunningCluster;
  #load: string | undefined;
  #archive: string | undefined;

  private constructor(system: System, setup: Setup) {
    this.#system = system;
    this.#setup = setup;
  }

  static async open(system: System, setup: Setup, hasArchive: boolean): Promise<Shop> {
    const shop = new Shop(system, setup);
    try {
      await shop.#start(hasArchive);
      return shop;
    } catch (error) {
      await shop.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    for (const close of this.#closers.splice(0).reverse()) await close();
  }

  get name(): string {
    return this.#system.name;
  }

  get failsOver(): boolean {
    return this.#system.failsOver;
  }

  supports({ isInteractive }: ShopCell): boolean {
    return this.#system.hasTransactions || !isInteractive;
  }

  /** Measures a workload's speed. */
  async time(cell: ShopCell, seconds: number): Promise<Sample> {
    return (await this.#run(cell, seconds * 1000)).sample;
  }

  /**
   * Like `time`, but measures transactions with the default settings and then with concurrent ones.
   * A system without such settings runs once, and that run stands for both.
   */
  async timeEachSetting(cell: ShopCell, seconds: number): Promise<Sample[]> {
    const byDefault = await this.time(cell, seconds);
    if (!cell.isInteractive) return [byDefault];
    const { setConcurrent } = this.#system;
    if (setConcurrent === undefined) return [byDefault, { ...byDefault, isConcurrent: true }];
    await setConcurrent(this.#cluster, true);
    const concurrent = await this.time(cell, seconds);
    await setConcurrent(this.#cluster, false);
    return [byDefault, { ...concurrent, isConcurrent: true }];
  }

  /** Observes the slow disks and the slow network while a single client inserts. */
  async probe(): Promise<Probe> {
    const before = hardwareUse(this.#cluster, this.#directories);
    const { operations, p50Us } = await this.#run(cellOf('insert@1'), probeMs);
    const after = hardwareUse(this.#cluster, this.#directories);
    const flushes = after.flushes - before.flushes;
    return {
      system: this.name,
      commitMs: p50Us / 1000,
      flushesPerCommit: flushes / operations,
      flushMs: (after.flushMs - before.flushMs) / flushes,
      packetsPerCommit: (after.packets - before.packets) / operations,
      roundTripMs: shortestRoundTripMs(this.#cluster),
    };
  }

  /** Kills the leader several times, and returns the milliseconds until each next write. */
  async timeFailovers(count: number): Promise<number[]> {
    const cluster = this.#cluster;
    await prepareTables(cluster, this.#load);
    const times: number[] = [];
    while (times.length < count) {
      // A member that is still starting up would hold up the election.
      for (const address of cluster.addresses) {
        await until(
          () => isReady(address),
          () => `${this.name} is not ready at ${address}`,
        );
      }
      times.push(await timeFailover(cluster, goClient(this.#load), 'killed'));
    }
    return times;
  }

  /** Like `time`, but also counts what is sent and stored. No other cluster may be running. */
  async count(cell: ShopCell, seconds: number): Promise<Sample> {
    const before = await this.#totals();
    const peakBytes = watchDirectories(this.#directories);
    const { networkBytes, operations, sample } = await this.#run(cell, seconds * 1000);
    const after = await this.#totals();
    const growth = (
      name: keyof Omit<typeof before, 'disks'>,
      per = operations,
    ): number | undefined =>
      after[name] === undefined ? undefined : (after[name] - (before[name] ?? 0)) / per;
    const disks = after.disks.map((bytes, at) => bytes - (before.disks[at] ?? 0));
    const deviceBytes = growth('deviceBytes');
    return {
      ...sample,
      networkBytes: networkBytes / operations,
      deviceBytes: deviceBytes && (deviceBytes - (growth('archiveBytes') ?? 0)) / disks.length,
      logBytes: growth('logBytes'),
      diskBytes: spreadOf(disks).median / operations,
      archivedLogBytes: growth('archivedLogBytes'),
      archiveBytes: growth('archiveBytes'),
      snapshots: growth('snapshots', 1),
      peakRatio: peakBytes() / (await this.#system.dataBytes(this.#cluster)),
    };
  }

  async #start(hasArchive: boolean): Promise<void> {
    const { directory, file, hardware, log, size } = this.#setup;
    const surroundings = await surroundingsFor(hardware, directory);
    this.#closers.push(() => surroundings.close());
    if (hasArchive) {
      const archive = mkdtempSync(join(directory, 'archive-'));
      this.#closers.push(() => rmSync(archive, { recursive: true, force: true }));
      this.#archive = archive;
    }
    const contestant = this.#system.contestant(this.#archive);
    this.#load = contestant.load;
    this.#cluster = await contestant.start({
      ...surroundings,
      newDirectory: async (id) => {
        const path = await surroundings.newDirectory(id);
        this.#directories.push(path);
        return path;
      },
    });
    this.#closers.push(() => this.#cluster.stop());
    await this.#system.fill(this.#cluster, file, size);
    const megabytes = (await this.#system.dataBytes(this.#cluster)) / 1e6;
    log(`${this.#system.name} holds ${megabytes.toFixed(1)} MB`);
  }

  async #run(cell: ShopCell, durationMs: number) {
    const { customers, orders } = this.#setup.size;
    const environment = {
      LOAD_ORDERS: String(orders),
      LOAD_CUSTOMERS: String(customers),
      LOAD_RATE: String(cell.rate ?? 0),
    };
    const target = { addresses: this.#cluster.addresses, environment };
    let networkBefore = 0;
    const begin = (): void => {
      networkBefore = loopbackBytes();
    };
    const report = await runLoad(target, cell, Math.round(durationMs), begin, this.#load);
    const { errors, operations, p50Us, p99Us, seconds } = report;
    const system = this.#system.name;
    if (operations === 0) throw new Error(`${system}, ${cell.name}: ${JSON.stringify(errors)}`);
    const sample: Sample = {
      system,
      cell: cell.name,
      errors,
      perSecond: operations / seconds,
      p99Ms: p99Us / 1000,
    };
    return { networkBytes: loopbackBytes() - networkBefore, operations, p50Us, sample };
  }

  /** Waits for background writes, such as those of the import, which belong to what came before. */
  async #settle(): Promise<void> {
    const written = (): number =>
      this.#cluster.servers.reduce((sum, { processId }) => sum + diskWriteBytes(processId), 0);
    for (let waitedMs = 0; waitedMs < maxSettleMs; waitedMs += settleMs) {
      const before = written();
      await pause(settleMs);
      if (written() - before <= idleBytes) return;
    }
    this.#setup.log(`${this.#system.name} is still writing, so its disk figures are inexact`);
  }

  async #totals() {
    await this.#settle();
    const archived = this.#archive === undefined ? [] : filesBelow(this.#archive);
    const bytesOf = (files: typeof archived): number | undefined =>
      archived.length === 0 ? undefined : files.reduce((sum, { bytes }) => sum + bytes, 0);
    return {
      ...(await this.#system.counters(this.#cluster)),
      deviceBytes: deviceWriteBytes(this.#setup.directory),
      disks: this.#cluster.servers.map(({ processId }) => diskWriteBytes(processId)),
      archivedLogBytes: bytesOf(archived.filter(({ path }) => /\/log\/[^/]+$/.test(path))),
      archiveBytes: bytesOf(archived),
    };
  }
}

async function isReady(address: string): Promise<boolean> {
  const response = await fetch(`http://${address}/readyz`).catch(() => undefined);
  await response?.text();
  return response?.ok === true;
}
