import { type BigIntStats, existsSync, fstatSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { OperatingSystem } from './operating-system.ts';

/** A new file gets the lowest free descriptor. So after this many closed ones there are hardly any open ones. */
const longestGap = 256;

/** Any Unix, such as macOS: uses only what Node.js offers everywhere. */
export const portableSystem: OperatingSystem = {
  hasAbstractSockets: false,
  threads: () => [],
  // Other systems keep one priority for the whole process, which may be the user's application.
  setThreadPriority: () => false,
  activityOf() {
    // The time of all threads is the nearest that Node.js tells.
    const { system, user } = process.cpuUsage();
    return { processorMs: (user + system) / 1000, sleeps: false };
  },
  openThreadTimes: () => undefined,
  residentBytes() {
    try {
      return process.memoryUsage.rss();
    } catch {
      // On Linux Node.js reads /proc for the present size. The largest size so far comes from a system call.
      return process.resourceUsage().maxRSS * 1024;
    }
  },
  descriptors: () => [...openFiles().keys()],
  descriptorsBelow(folder) {
    const files = readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .map((name) => statSync(join(folder, name), { bigint: true, throwIfNoEntry: false }))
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
  for (let descriptor = 0, gap = 0; gap < longestGap; descriptor++) {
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
