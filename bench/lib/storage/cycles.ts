/** Costs over whole cycles, from one snapshot to the next. A shorter window would leave some out. */
import { readdirSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { parseFileName } from '../../../src/storage/directory/file-names.ts';
import { spreadOf } from '../comparison/report.ts';
import { deviceWriteBytes, diskWriteBytes, filesBelow, watchDirectories } from '../shop/meters.ts';
import type { ArchivedCluster, Inserts } from './cluster.ts';

/** Figures by their titles. */
export type Figures = Record<string, number | undefined>;

const heavy = { connections: 64 };
const paced = { connections: 8, rate: 200 };
/** How often the inserts pause to check whether the cycle has ended. */
const stepMs = 5000;
const archiveWaitMs = 30_000;

/** Measures the peak size of a data directory during the import and under heavy load. */
export async function measurePeak(cluster: ArchivedCluster, cycles: number): Promise<Figures> {
  const endMonitor = watchDirectories(cluster.directories);
  await importShop(cluster);
  const figures: Figures = { 'peak / data, import': endMonitor() / (await cluster.dataBytes()) };
  for (let cycle = 1; cycle <= cycles; cycle++) {
    const { peakRatio } = await insertUntil(cluster, heavy, nextSnapshots(cluster));
    figures[`peak / data, 64 clients, cycle ${cycle}`] = peakRatio;
  }
  return figures;
}

/** Measures the disk writes at 200 commits a second. */
export async function measureWrites(cluster: ArchivedCluster): Promise<Figures> {
  await importShop(cluster);
  const totals = () => ({
    device: (deviceWriteBytes(cluster.archive) ?? Number.NaN) - archiveBytes(cluster),
    processes: cluster.running.servers.map(({ processId }) => diskWriteBytes(processId)),
  });
  const before = totals();
  const { commits, peakRatio, seconds } = await insertUntil(cluster, paced, nextSnapshots(cluster));
  const after = totals();
  const written = after.processes.map((bytes, at) => bytes - (before.processes[at] ?? 0));
  return {
    'commits per snapshot, paced': commits,
    'commits per second, paced': commits / seconds,
    'device writes per commit and server':
      (after.device - before.device) / written.length / commits,
    'writes per commit, busiest process': Math.max(...written) / commits,
    'writes per commit, median process': spreadOf(written).median / commits,
    'peak / data, paced': peakRatio,
  };
}

/**
 * Measures the growth of each archive, and then times the restores with the least and the most log
 * to replay, in alternating rounds. Returns each cluster's rounds, followed by those of a control
 * that restores from the first archive again.
 */
export async function measureArchives(
  clusters: readonly ArchivedCluster[],
  { connections, rounds }: { readonly connections: number; readonly rounds: number },
): Promise<Figures[][]> {
  const cycles: ArchiveCycle[] = [];
  for (const cluster of clusters) cycles.push(await runArchiveCycle(cluster, connections));
  const columns = [...cycles, ...cycles.slice(0, 1)].map((cycle) => ({
    ...cycle,
    samples: [] as Figures[],
  }));
  for (let round = 0; round < rounds; round++) {
    const order = round % 2 === 0 ? columns : columns.toReversed();
    for (const { cluster, costs, samples, snapshotMs } of order) {
      const times = {
        'shortest restore, ms': Math.round(await cluster.timeRestore(new Date(snapshotMs + 1))),
        'longest restore, ms': Math.round(await cluster.timeRestore(new Date(snapshotMs - 1))),
      };
      process.stderr.write(`${cluster.name}: ${JSON.stringify(times)}\n`);
      samples.push({ ...costs, ...times });
    }
  }
  return columns.map(({ samples }) => samples);
}

interface ArchiveCycle {
  readonly cluster: ArchivedCluster;
  readonly costs: Figures;
  /** The time of the snapshot that ended the cycle. */
  readonly snapshotMs: number;
}

async function runArchiveCycle(
  cluster: ArchivedCluster,
  connections: number,
): Promise<ArchiveCycle> {
  await importShop(cluster);
  const before = archiveBytes(cluster);
  const count = archivedSnapshots(cluster).length;
  const isOver = (): boolean => archivedSnapshots(cluster).length > count;
  const { commits, peakRatio } = await insertUntil(cluster, { connections }, isOver);
  await untilArchiveRests(cluster);
  const newest = archivedSnapshots(cluster).sort().at(-1) ?? '';
  const time = /-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)([\d.]+Z)/;
  const [, year, month, day, hour, minute, second] = time.exec(newest) ?? [];
  const snapshotMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}`);
  const costs = {
    'commits per archived snapshot': commits,
    'archive per commit, with snapshots': (archiveBytes(cluster) - before) / commits,
    'peak / data, archive cycle': peakRatio,
  };
  return { cluster, costs, snapshotMs };
}

/** Imports the database, and waits for the snapshots that begin the first cycle. */
export async function importShop(cluster: ArchivedCluster): Promise<void> {
  const hasSnapshots = nextSnapshots(cluster);
  await cluster.importShop();
  while (!hasSnapshots()) await pause(100);
  // Release 0.3.0 may not archive a snapshot after the import.
  const deadline = performance.now() + archiveWaitMs;
  while (archivedSnapshots(cluster).length === 0 && performance.now() < deadline) await pause(100);
  await untilArchiveRests(cluster);
}

export async function untilArchiveRests(cluster: ArchivedCluster): Promise<void> {
  for (let before = -1; before !== archiveBytes(cluster); await pause(2000)) {
    before = archiveBytes(cluster);
  }
}

async function insertUntil(cluster: ArchivedCluster, inserts: Inserts, isOver: () => boolean) {
  const beganAt = performance.now();
  let [commits, peakRatio] = [0, 0];
  while (!isOver()) {
    const endMonitor = watchDirectories(cluster.directories);
    commits += await cluster.insert(inserts, stepMs);
    peakRatio = Math.max(peakRatio, endMonitor() / (await cluster.dataBytes()));
  }
  return { commits, peakRatio, seconds: (performance.now() - beganAt) / 1000 };
}

/** Returns a function that tells whether every server has written another full snapshot. */
function nextSnapshots({ directories }: ArchivedCluster): () => boolean {
  const snapshotsIn = (directory: string): string[] =>
    readdirSync(directory).filter((name) => parseFileName(name).kind === 'snapshot');
  const known = directories.map(snapshotsIn);
  return () =>
    directories.every((one, at) => snapshotsIn(one).some((name) => !known[at]?.includes(name)));
}

function archivedSnapshots({ archive }: ArchivedCluster): string[] {
  return filesBelow(archive).flatMap(({ path }) => /\/snapshots\/(\d[^/]+)$/.exec(path)?.[1] ?? []);
}

function archiveBytes({ archive }: ArchivedCluster): number {
  return filesBelow(archive).reduce((sum, { bytes }) => sum + bytes, 0);
}
