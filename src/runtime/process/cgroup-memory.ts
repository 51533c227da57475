import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { posix } from 'node:path';
import { system } from '../../native/system.ts';

/** The mount point and memory limit files of each cgroup version. */
const versions = {
  1: { mount: '/sys/fs/cgroup/memory', files: ['memory.limit_in_bytes'] },
  2: { mount: '/sys/fs/cgroup', files: ['memory.max', 'memory.high'] },
} as const;

/**
 * Returns the lowest memory limit of this process's cgroup and its ancestors, such as a pod or a
 * systemd slice, which `process.constrainedMemory` ignores. Returns undefined if no limit is below
 * the machine's memory.
 * @param read returns a file's contents, or an empty string if it cannot be read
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
    // Besides limits above the machine's memory, this filter drops the value "max" (no limit),
    // which parses as NaN, and missing files, which parse as 0.
    .filter((bytes) => bytes > 0 && bytes < machineBytes);
  return limits.length === 0 ? undefined : Math.min(...limits);
}

/**
 * Returns the paths of the memory limit files for the cgroup named in one line of
 * /proc/self/cgroup. The result always includes the files at the root of the cgroup mount, because
 * a container often sees its own cgroup there regardless of the path in the line.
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
