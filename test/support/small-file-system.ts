import { spawnSync } from 'node:child_process';
import { closeSync, openSync, writeSync } from 'node:fs';
import type { Test } from 'tap';
import { temporaryDirectory } from './daemon.ts';

/**
 * Mounts a small tmpfs until the test ends. Without permission to mount, reports a skip and returns
 * undefined.
 */
export async function smallFileSystem(t: Test, mebibytes: number): Promise<string | undefined> {
  const place = await temporaryDirectory(t);
  const mounted = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', place]);
  if (mounted.status !== 0) {
    t.pass(t.name, { skip: 'only root can mount a small file system' });
    return undefined;
  }
  t.teardown(() => void spawnSync('umount', ['-l', place]));
  return place;
}

/** Fills up the file system by writing a file at `path`. */
export function fill(path: string): void {
  const file = openSync(path, 'w');
  const bytes = Buffer.alloc(64 * 1024);
  try {
    for (;;) writeSync(file, bytes);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
  }
  closeSync(file);
}
