import { type BigIntStats, fstat } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

/**
 * The kernel describes each block device here, in a directory named after its major and minor
 * numbers.
 */
const devicesDirectory = '/sys/dev/block';

/** Cached results of `deviceNeedsFlush`, keyed by device number. */
const known = new Map<bigint, Promise<boolean>>();

/**
 * Returns whether a durable write to this open file must be followed by a device cache flush. That
 * is the case if the device has a volatile write cache and cannot bypass it (FUA). It is also
 * assumed if the kernel does not describe the device, as with btrfs and overlay file systems.
 */
export async function needsFlush(descriptor: number): Promise<boolean> {
  const { dev } = await new Promise<BigIntStats>((resolve, reject) => {
    fstat(descriptor, { bigint: true }, (error, stats) => (error ? reject(error) : resolve(stats)));
  });
  const response = known.get(dev) ?? deviceNeedsFlush(dev);
  known.set(dev, response);
  return response;
}

/**
 * Returns whether durable writes to the block device with this number need a cache flush (see
 * `needsFlush`). `directory` is where sysfs describes block devices, and is only overridden in
 * tests.
 */
export async function deviceNeedsFlush(
  device: bigint,
  directory = devicesDirectory,
): Promise<boolean> {
  // A partition has no `queue` directory of its own, so also look in the parent directory, which
  // represents the whole disk.
  for (const queue of ['queue', '../queue']) {
    const path = join(directory, `${majorOf(device)}:${minorOf(device)}`);
    const [cache, fua] = await Promise.all(
      ['write_cache', 'fua'].map((name) =>
        // Build this path without `join`, which would simplify `..` away as text. `path` is a
        // symlink, so `..` has to be resolved by the kernel to reach the real parent directory.
        readFile(`${path}/${queue}/${name}`, 'latin1').catch(() => undefined),
      ),
    );
    if (cache !== undefined) return cache.trim() !== 'write through' && fua?.trim() !== '1';
  }
  return true;
}

/** Device numbers are encoded as described in gnu_dev_makedev(3). */
function majorOf(device: bigint): bigint {
  return ((device >> 8n) & 0xfffn) | ((device >> 32n) & 0xfffff000n);
}

function minorOf(device: bigint): bigint {
  return (device & 0xffn) | ((device >> 12n) & 0xffffff00n);
}
