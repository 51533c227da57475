import { constants } from 'node:fs';
import { join } from 'node:path';
import { needsFlush } from '../../storage/disk/device-cache.ts';
import { blockBytes, type Disk, writeWhole } from '../../storage/disk/disk.ts';
import { closeDescriptor, NodeDisk, openDescriptor } from '../../storage/disk/node-disk.ts';
import {
  type DiskBackend,
  diskBackends,
  openDisk,
  refusalOfWrite,
} from '../../storage/disk/open-disk.ts';

/** The append sizes to benchmark: a single database page, and a batch of pages. */
const appendSizes = [4096, 65_536] as const;
const fileBytes = 8 * 1024 * 1024;
/** The minimum number of appends per size. Fewer would not give a meaningful p99. */
const minAppends = 100;
/**
 * The benchmark runs the disk backends in turn, repeating the cycle this many times, so that a
 * burst of unrelated disk activity affects them all equally.
 */
const rounds = 8;

/** Latency statistics for sequential durable appends of one size. */
export interface AppendTimes {
  readonly sizeBytes: number;
  readonly count: number;
  readonly p50Us: number;
  readonly p99Us: number;
  readonly maxUs: number;
  readonly perSecond: number;
  /**
   * The latency histogram. Each bucket counts the appends that took at most `upToUs` microseconds,
   * but longer than the previous bucket's limit. The limits double from one bucket to the next.
   */
  readonly histogram: readonly { readonly upToUs: number; readonly count: number }[];
}

/** The measurements for one disk backend. */
interface BackendReport {
  readonly backend: DiskBackend;
  /** Why this backend does not work on this machine, or undefined if it does. */
  readonly obstacle: string | undefined;
  readonly appends: readonly AppendTimes[];
}

/** Describes how well suited a directory is for the log. */
export interface DiskReport {
  readonly directory: string;
  readonly directIo: boolean;
  /**
   * Whether every durable write must flush the device's cache (see `needsFlush` in
   * device-cache.ts).
   */
  readonly needsFlush: boolean;
  /**
   * The results for each disk backend, in order of preference. A server uses the first one that
   * works on this machine, that is, whose `obstacle` is undefined.
   */
  readonly backends: readonly BackendReport[];
}

/**
 * Benchmarks durable appends in `directory` with each backend, for about `seconds` in total, and
 * then removes its file. If the process is killed, the file remains until a server next starts in
 * the directory.
 */
export async function checkDisk(directory: string, seconds: number): Promise<DiskReport> {
  const path = join(directory, `tmp-check-disk-${process.pid}`);
  const node = new NodeDisk();
  await writeWhole(node, path, Buffer.alloc(fileBytes));
  try {
    const { directIo, flushes } = await describe(path);
    const opened: Opened[] = [];
    for (const backend of diskBackends) opened.push(await open(backend, directory));
    const budgetMs = (seconds * 1000) / (opened.length * appendSizes.length * rounds);
    for (let round = 0; round < rounds; round++) {
      for (const sizeBytes of appendSizes) {
        for (const { disk, latencies } of opened) {
          if (disk === undefined) continue;
          const all = latencies.get(sizeBytes) ?? [];
          await append(disk, path, sizeBytes, budgetMs, all);
          latencies.set(sizeBytes, all);
        }
      }
    }
    for (const { disk } of opened) disk?.close?.();
    const backends = opened.map(({ backend, obstacle, latencies }) => ({
      backend,
      obstacle,
      appends: [...latencies].map(([sizeBytes, all]) => timesOf(sizeBytes, all)),
    }));
    return { directory, directIo, needsFlush: flushes, backends };
  } finally {
    await node.remove(path);
  }
}

/** A backend under test. Exactly one of `disk` and `obstacle` is defined. */
interface Opened {
  readonly backend: DiskBackend;
  readonly disk: (Disk & { close?(): void }) | undefined;
  readonly obstacle: string | undefined;
  /** The measured latencies in microseconds, keyed by append size. */
  readonly latencies: Map<number, number[]>;
}

async function open(backend: DiskBackend, directory: string): Promise<Opened> {
  const latencies = new Map<number, number[]>();
  try {
    const disk: Opened['disk'] = openDisk(backend).disk;
    const refusal = await refusalOfWrite(disk, directory);
    if (refusal === undefined) return { backend, disk, obstacle: undefined, latencies };
    disk.close?.();
    return { backend, disk: undefined, obstacle: `the kernel returned ${refusal}`, latencies };
  } catch (error) {
    return { backend, disk: undefined, obstacle: (error as Error).message, latencies };
  }
}

/** Determines whether the file system supports direct I/O, and whether the device needs flushes. */
async function describe(path: string): Promise<{ directIo: boolean; flushes: boolean }> {
  const { O_DIRECT, O_WRONLY } = constants;
  // macOS has no O_DIRECT.
  const direct =
    O_DIRECT === undefined
      ? undefined
      : await openDescriptor(path, O_WRONLY | O_DIRECT).catch(() => undefined);
  const descriptor = direct ?? (await openDescriptor(path, O_WRONLY));
  const flushes = await needsFlush(descriptor);
  await closeDescriptor(path, descriptor);
  return { directIo: direct !== undefined, flushes };
}

/**
 * Appends for about `budgetMs`, and adds the measured latencies to `latencies`, in microseconds.
 */
async function append(
  disk: Disk,
  path: string,
  sizeBytes: number,
  budgetMs: number,
  latencies: number[],
): Promise<void> {
  const memory = disk.allocate(Math.max(sizeBytes, blockBytes)).fill(0x5a);
  const file = await disk.openLog(path);
  const enough = latencies.length + Math.ceil(minAppends / rounds);
  try {
    const until = performance.now() + budgetMs;
    for (let offset = 0; performance.now() < until || latencies.length < enough; ) {
      const startedAt = performance.now();
      await file.writeDurably(memory, offset);
      latencies.push((performance.now() - startedAt) * 1000);
      offset = (offset + sizeBytes) % fileBytes;
    }
  } finally {
    await file.close();
  }
}

function timesOf(sizeBytes: number, latencies: readonly number[]): AppendTimes {
  const sorted = latencies.toSorted((a, b) => a - b);
  const at = (share: number): number =>
    Math.round(sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0);
  const sumUs = sorted.reduce((sum, one) => sum + one, 0);
  return {
    sizeBytes,
    count: sorted.length,
    p50Us: at(0.5),
    p99Us: at(0.99),
    maxUs: at(1),
    perSecond: Math.round((sorted.length * 1e6) / sumUs),
    histogram: histogramOf(sorted),
  };
}

/** Builds the histogram, omitting empty buckets at both ends. */
function histogramOf(sorted: readonly number[]): AppendTimes['histogram'] {
  const powerOf = (latency: number): number => Math.max(0, Math.ceil(Math.log2(latency)));
  const [first, last] = [powerOf(sorted[0] ?? 1), powerOf(sorted.at(-1) ?? 1)];
  const counts = new Array<number>(last - first + 1).fill(0);
  for (const latency of sorted) {
    const at = powerOf(latency) - first;
    counts[at] = (counts[at] ?? 0) + 1;
  }
  return counts.map((count, at) => ({ upToUs: 2 ** (first + at), count }));
}
