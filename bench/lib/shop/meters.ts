import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** Returns the bytes that have crossed the loopback interface, including packet headers. */
export function loopbackBytes(): number {
  return Number(/^\s*lo:\s*(\d+)/m.exec(readFileSync('/proc/net/dev', 'utf8'))?.[1]);
}

/**
 * Flushes the file system of a directory, and returns the bytes that have been written to its block
 * device. Returns undefined if there is no such device.
 */
export function deviceWriteBytes(directory: string): number | undefined {
  execFileSync('sync', ['--file-system', directory]);
  return deviceCounters(directory)?.writtenBytes;
}

/** What a block device has done since it appeared. */
interface DeviceCounters {
  readonly writtenBytes: number;
  readonly flushes: number;
  /** The total duration of the flushes. */
  readonly flushMs: number;
}

/** Returns the counters of the block device that holds a directory, if there is such a device. */
export function deviceCounters(directory: string): DeviceCounters | undefined {
  const device = execFileSync('stat', ['--format=%Hd:%Ld', directory], { encoding: 'utf8' });
  const path = `/sys/dev/block/${device.trim()}/stat`;
  if (!existsSync(path)) return undefined;
  // Linux describes the fields in Documentation/block/stat.rst.
  const fields = readFileSync(path, 'utf8').trim().split(/\s+/);
  const field = (at: number): number => Number(fields[at]);
  return { writtenBytes: 512 * field(6), flushes: field(15), flushMs: field(16) };
}

/**
 * Returns the bytes that a process and its children, living or not, have written to disks. Linux
 * counts a buffered write as all of the folio that it dirties, which can be far more.
 */
export function diskWriteBytes(processId: number): number {
  try {
    const children = readFileSync(`/proc/${processId}/task/${processId}/children`, 'utf8');
    const own = /^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${processId}/io`, 'utf8'))?.[1];
    const ids = children.split(' ').filter(Boolean).map(Number);
    return ids.reduce((sum, id) => sum + diskWriteBytes(id), Number(own));
  } catch (error) {
    if (hasGone(error)) return 0;
    throw error;
  }
}

/** A file's length, and the space that it takes on disk. */
interface FileSize {
  readonly path: string;
  readonly bytes: number;
  readonly allocatedBytes: number;
}

/** Lists the files below a directory that is in use. A file with several links is listed once. */
export function filesBelow(directory: string, inodes = new Set<number>()): FileSize[] {
  try {
    return readdirSync(directory).flatMap((name) => {
      const path = join(directory, name);
      const found = statSync(path, { throwIfNoEntry: false });
      if (found === undefined || inodes.has(found.ino)) return [];
      inodes.add(found.ino);
      if (found.isDirectory()) return filesBelow(path, inodes);
      return [{ path, bytes: found.size, allocatedBytes: found.blocks * 512 }];
    });
  } catch (error) {
    if (hasGone(error)) return [];
    throw error;
  }
}

/** Samples the space that directories take. The result stops that, and returns the highest sample. */
export function watchDirectories(directories: readonly string[]): () => number {
  let peakBytes = 0;
  const look = (): void => {
    for (const files of directories.map((directory) => filesBelow(directory))) {
      peakBytes = Math.max(
        peakBytes,
        files.reduce((sum, { allocatedBytes }) => sum + allocatedBytes, 0),
      );
    }
  };
  const timer = setInterval(look, 250).unref();
  return () => {
    clearInterval(timer);
    look();
    return peakBytes;
  };
}

function hasGone(error: unknown): boolean {
  return ['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '');
}
