import { spawnSync } from 'node:child_process';
import type { Test } from 'tap';
import { temporaryDirectory } from './daemon.ts';

/** Mounts a file system until the end of the test. Without the right to do so it reports a skip and returns undefined. */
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
