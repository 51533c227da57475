import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { posix } from 'node:path';
import { system } from '../../native/system.ts';

/** Where each version of cgroups is mounted, and which of its files hold a limit on memory. */
const versions = {
  1: { mount: '/sys/fs/cgroup/memory', files: ['memory.limit_in_bytes'] },
  2: { mount: '/sys/fs/cgroup', files: ['memory.max', 'memory.high'] },
} as const;

/**
 * The lowest memory limit of this process's cgroup and of the groups above it, such as a pod or a
 * systemd slice. `process.constrainedMemory` does not look at those. Undefined: there is no limit
 * below the memory of the machine.
 * @param read returns the text of a file, or nothing if it cannot be read
 */
export function cgroupMemoryLimit(
  read: (path: string) => string = readIfPossible,
  machineBytes: number = totalmem(),
): number | undefined {
  if (system.cgroupsFile === undefined) return undefined;
  const limits = read(system.cgroupsFile)
    .split('\n')
    .flatMap(limitFilesOf)
    .map((path) => Number(read(path)))
    // This also drops "max", which is not a number, and missing files, which count as 0.
    .filter((bytes) => bytes > 0 && bytes < machineBytes);
  return limits.length === 0 ? undefined : Math.min(...limits);
}

/**
 * The files that may limit the group in one line of /proc/self/cgroup. A container often sees its
 * own group at the root of the mount, whatever the line says, so the root is always among them.
 */
function limitFilesOf(line: string): string[] {
  const [, controllers, group] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? [];
  if (controllers === undefined || group === undefined) return [];
  if (controllers !== '' && !controllers.split(',').includes('memory')) return [];
  const { mount, files } = versions[controllers === '' ? 2 : 1];
  const paths: string[] = [];
  for (let folder = posix.normalize(group); ; folder = posix.dirname(folder)) {
    paths.push(...files.map((file) => posix.join(mount, folder, file)));
    if (folder === '/') return paths;
  }
}

function readIfPossible(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
