/** Samples what the servers use, and judges whether it grows. */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';

const mebibyte = 2 ** 20;

/**
 * The plotted resources. Each may grow by the factor `tolerance` and by `slack`, which cover the
 * noise of samples, plus `perData` times the growth of the data.
 */
export const resources = {
  memory: { unit: 'MiB', tolerance: 1.1, slack: 0, perData: 2 },
  descriptors: { unit: 'open', tolerance: 1.1, slack: 5, perData: 0 },
  threads: { unit: 'running', tolerance: 1, slack: 2, perData: 0 },
  disk: { unit: 'MiB, without the feed', tolerance: 1.1, slack: 0, perData: 3 },
  p99: { unit: 'ms', tolerance: 2, slack: 10, perData: 0 },
  // These grow with the data or for as long as they retain it, and are not judged.
  stored: { unit: 'MiB' },
} as const;
export type Resource = keyof typeof resources;

/** One value of one line in the plot of a resource. */
export interface Sample {
  readonly atMs: number;
  readonly resource: Resource;
  /** The server or other thing that was measured. The line `data` of `stored` is the data's size. */
  readonly line: string;
  readonly value: number;
}

/** The level of one line at the start and at the end of the run's second half. */
export interface Trend {
  readonly resource: Resource;
  readonly line: string;
  readonly before: number;
  readonly after: number;
  readonly limit: number;
  readonly grows: boolean;
}

/**
 * Compares the first and the last third of the run's second half. It uses their medians, which a
 * restart, a collection of garbage or a snapshot does not move.
 */
export function trendsOf(samples: readonly Sample[], durationMs: number): Trend[] {
  const levels = (resource: Resource, line: string): number[] =>
    [3, 5].map((sixth) => {
      const values = samples
        .filter((sample) => sample.resource === resource && sample.line === line)
        .filter(({ atMs }) => Math.floor((6 * atMs) / durationMs) === sixth)
        .map(({ value }) => value);
      return percentile(values, 50);
    });
  const [dataBefore, dataAfter] = levels('stored', 'data');
  const dataGrowth = Math.max(0, dataAfter - dataBefore) || 0;
  return Object.entries(resources).flatMap(([resource, rule]) => {
    if (!('tolerance' in rule)) return [];
    const lines = linesOf(samples, resource);
    // The leader uses most, and any server may have become the leader.
    const highest = Math.max(...lines.map((line) => levels(resource, line)[0]));
    const limit = highest * rule.tolerance + rule.slack + rule.perData * dataGrowth;
    return lines.map((line) => {
      const [before, after] = levels(resource, line);
      // A line without samples does not pass.
      return { resource, line, before, after, limit, grows: !(after <= limit) };
    });
  });
}

export function linesOf(samples: readonly Sample[], resource: string): string[] {
  const own = samples.filter((sample) => sample.resource === resource);
  return [...new Set(own.map(({ line }) => line))].sort();
}

export function percentile(values: readonly number[], percent: number): number {
  const rank = Math.ceil((values.length * percent) / 100);
  return values.toSorted((a, b) => a - b)[rank - 1] ?? Number.NaN;
}

/** Returns what a process uses, or nothing if it has just ended. */
export async function usageOf(processId: number): Promise<Partial<Record<Resource, number>>> {
  try {
    const status = await readFile(`/proc/${processId}/status`, 'utf8');
    return {
      memory: Number(/VmRSS:\s+(\d+) kB/.exec(status)[1]) / 1024,
      threads: Number(/Threads:\s+(\d+)/.exec(status)[1]),
      descriptors: (await readdir(`/proc/${processId}/fd`)).length,
    };
  } catch {
    return {};
  }
}

/** Returns the most memory that a process has had resident, in MiB, or 0 if it has just ended. */
export async function peakMemoryOf(processId: number): Promise<number> {
  const status = await readFile(`/proc/${processId}/status`, 'utf8').catch(() => '');
  return Number(/VmHWM:\s+(\d+) kB/.exec(status)?.[1] ?? 0) / 1024;
}

/** Returns the space that a directory takes, in MiB. Files may vanish while it is measured. */
export async function sizeOf(directory: string): Promise<number> {
  let size = 0;
  for (const name of await readdir(directory, { recursive: true }).catch(() => [])) {
    const { blocks } = await stat(join(directory, name)).catch(() => ({ blocks: 0 }));
    size += (blocks * 512) / mebibyte;
  }
  return size;
}
