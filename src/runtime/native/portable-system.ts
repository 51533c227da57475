import { type BigIntStats, existsSync, fstatSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { OperatingSystem } from './operating-system.ts';

/**
 * The scan for open descriptors stops after this many consecutive closed ones. New files get the
 * lowest free number, so open descriptors beyond such a gap are rare.
 */
const maxGap = 256;

/**
 * The implementation for other Unix systems such as macOS. It uses only portable Node.js APIs.
 */
export const portableSystem: OperatingSystem = {
  hasAbstractSockets: false,
  rawArguments: () => [],
  threads: () => [],
  // Not supported: these systems set the priority for the whole process, which may be the user's
  // own application.
  setThreadPriority: () => false,
  activityOf() {
    // Node.js cannot report the CPU time of a single thread, so use that of the whole process.
    const { system, user } = process.cpuUsage();
    return { processorMs: (user + system) / 1000, sleeps: false };
  },
  openThreadTimes: () => undefined,
  watchProcess: () => ({ isRunning: () => false }),
  residentBytes() {
    try {
      return process.memoryUsage.rss();
    } catch {
      // `memoryUsage` fails on Linux without /proc, which Node.js needs for the current resident
      // size. Fall back to the peak size, which comes from a system call.
      return process.resourceUsage().maxRSS * 1024;
    }
  },
  descriptors: () => [...openFiles().keys()],
  maxDescriptors: () => undefined,
  descriptorsBelow(directory) {
    const files = ['.', ...readdirSync(directory, { recursive: true, encoding: 'utf8' })]
      .map((name) => statSync(join(directory, name), { bigint: true, throwIfNoEntry: false }))
      .flatMap((file) => (file === undefined ? [] : identityOf(file)));
    return [...openFiles()]
      .filter(([, file]) => files.includes(identityOf(file)))
      .map(([descriptor]) => descriptor);
  },
  pathOfDescriptor(descriptor) {
    const path = `/dev/fd/${descriptor}`;
    return existsSync(path) ? path : undefined;
  },
  lockHolder: async () => undefined,
};

function openFiles(): Map<number, BigIntStats> {
  const files = new Map<number, BigIntStats>();
  for (let descriptor = 0, gap = 0; gap < maxGap; descriptor++) {
    try {
      files.set(descriptor, fstatSync(descriptor, { bigint: true }));
      gap = 0;
    } catch {
      gap++;
    }
  }
  return files;
}

function identityOf({ dev, ino }: BigIntStats): string {
  return `${dev}:${ino}`;
}
