import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { posix } from 'node:path';
import { system } from '../native/system.ts';

/** The usual mount point and the memory limit files of each cgroup version. */
const versions = {
  1: { mount: '/sys/fs/cgroup/memory', files: ['memory.limit_in_bytes'] },
  2: { mount: '/sys/fs/cgroup', files: ['memory.max', 'memory.high'] },
} as const;

type Version = keyof typeof versions;
type ReadFile = (path: string) => string;

/** A mount that makes the cgroup `root` and its descendants visible at `directory`. */
interface Mount {
  readonly root: string;
  readonly directory: string;
}

/**
 * Returns the lowest memory limit of this process's cgroup and its ancestors, such as a pod or a
 * systemd slice, which `process.constrainedMemory` ignores. Returns undefined if no limit is below
 * the machine's memory.
 * @param read returns a file's contents, or an empty string if it cannot be read
 */
export function cgroupMemoryLimit(
  read: ReadFile = readIfPossible,
  machineBytes: number = totalmem(),
): number | undefined {
  if (system.cgroupsFile === undefined) return undefined;
  const limits = read(system.cgroupsFile)
    .split('\n')
    .flatMap((line) => limitsOf(line, read))
    // Besides limits above the machine's memory, this filter drops the value "max" (no limit),
    // which parses as NaN, and missing files, which parse as 0.
    .filter((bytes) => bytes > 0 && bytes < machineBytes);
  return limits.length === 0 ? undefined : Math.min(...limits);
}

/** Returns the limits that apply to the cgroup named in one line of /proc/self/cgroup. */
function limitsOf(line: string, read: ReadFile): number[] {
  const [, controllers, group] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? [];
  if (controllers === undefined || group === undefined) return [];
  if (controllers !== '' && !controllers.split(',').includes('memory')) return [];
  const version = controllers === '' ? 2 : 1;
  const directories = mountsOf(version, read).flatMap((mount) => directoriesOf(group, mount));
  return directories.flatMap((directory) => {
    const texts = versions[version].files.map((file) => read(posix.join(directory, file)));
    // Version 1 also reports the limits of ancestors that a container cannot see.
    const statistics = version === 1 ? read(posix.join(directory, 'memory.stat')) : '';
    return [...texts, /^hierarchical_memory_limit (\d+)/m.exec(statistics)?.[1]].map(Number);
  });
}

/** Returns the mounts of the memory controller, or the usual one if none is listed. */
function mountsOf(version: Version, read: ReadFile): Mount[] {
  const type = version === 2 ? / - cgroup2 / : / - cgroup \S+ (\S+,)?memory(,|$)/;
  const lines = system.mountsFile === undefined ? [] : read(system.mountsFile).split('\n');
  const mounts = lines
    .filter((line) => type.test(line))
    .map((line) => {
      const [root = '', directory = ''] = line.split(' ').slice(3, 5).map(unescapeOctal);
      return { root, directory };
    });
  return mounts.length > 0 ? mounts : [{ root: '/', directory: versions[version].mount }];
}

function unescapeOctal(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)));
}

/**
 * Returns the directories of a cgroup and its visible ancestors. They always include the top of the
 * mount, because a container often sees its own cgroup there regardless of the cgroup's path.
 */
function directoriesOf(group: string, { directory, root }: Mount): string[] {
  const path = posix.relative(root, group);
  const names = path === '' || path.startsWith('..') ? [] : path.split('/');
  return [directory, ...names.map((_, i) => posix.join(directory, ...names.slice(0, i + 1)))];
}

function readIfPossible(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
