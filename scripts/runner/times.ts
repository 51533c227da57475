/**
 * The table of how long each test file takes in `.ci/run`. It decides the order of a run, and shows
 * which files have become slower. It is only advice: a file may lack an entry, or have a stale one.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Job } from './jobs.ts';

const tablePath = join(import.meta.dirname, '../../.ci/times.tsv');
const heading = 'file\tCPU seconds\telapsed seconds';

/** How long a job has taken, with all processes that it started. */
export interface Time {
  readonly file: string;
  readonly cpuSeconds: number;
  readonly seconds: number;
}

/** The time of each file, by its path. */
export type Times = ReadonlyMap<string, Time>;

/** Reads .ci/times.tsv. */
export function readTimes(): Times {
  const [, ...rows] = readFileSync(tablePath, 'utf8').trim().split('\n');
  return byFile(
    rows.map((row) => {
      const [file = '', cpuSeconds, seconds] = row.split('\t');
      return { file, cpuSeconds: Number(cpuSeconds), seconds: Number(seconds) };
    }),
  );
}

/** Replaces .ci/times.tsv. */
export function writeTimes(times: readonly Time[]): void {
  const rows = times.map((one) =>
    [one.file, one.cpuSeconds.toFixed(1), one.seconds.toFixed(1)].join('\t'),
  );
  writeFileSync(tablePath, `${[heading, ...rows].join('\n')}\n`);
}

/** A file that runs on several engines or releases of Node.js gets the time of its costliest job. */
export function byFile(times: readonly Time[]): Times {
  return new Map(
    times.toSorted((a, b) => a.cpuSeconds - b.cpuSeconds).map((one) => [one.file, one]),
  );
}

/** What is assumed of a file that the table lacks. Starting it too early does no harm. */
const assumedSeconds = { short: 3, long: 30, nightly: 3600 };

/** Returns how long jobs will take one after another, including their waits for timers and disks. */
export function expectedSeconds(jobs: readonly Job[], table: Times): number {
  const secondsOf = ({ plan, part }: Job): number =>
    part === undefined
      ? (table.get(plan.file)?.seconds ?? assumedSeconds[plan.kind])
      : assumedSeconds.nightly;
  return jobs.reduce((sum, job) => sum + secondsOf(job), 0);
}

/** A file is much slower if it takes this many times its entry, and this many seconds more. */
const slower = { factor: 1.5, cpuSeconds: 3 };
/** The number of files from which a run can tell a slow machine from slow files. */
const minFilesForSpeed = 20;

/** Describes the files that have taken much more CPU time than the table says. */
export function muchSlower(measured: Times, table: Times): string[] {
  const pairs = [...measured.values()].flatMap(({ file, cpuSeconds }) => {
    const listed = table.get(file)?.cpuSeconds;
    return listed === undefined ? [] : [{ file, cpuSeconds, listed }];
  });
  const ratios = pairs
    .filter(({ listed }) => listed >= 1)
    .map(({ cpuSeconds, listed }) => cpuSeconds / listed)
    .sort((a, b) => a - b);
  const slowness = ratios.length < minFilesForSpeed ? 1 : (ratios[ratios.length >> 1] ?? 1);
  return pairs.flatMap(({ file, cpuSeconds, listed }) => {
    const expected = listed * slowness;
    if (cpuSeconds < Math.max(expected * slower.factor, expected + slower.cpuSeconds)) return [];
    return [`${file}: ${cpuSeconds.toFixed(1)} s of CPU instead of ${expected.toFixed(1)} s`];
  });
}
