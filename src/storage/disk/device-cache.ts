import { type BigIntStats, fstat } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

/** The kernel describes each block device here, in a directory named after the device's numbers. */
const devicesDirectory = '/sys/dev/block';

/** Earlier answers of `deviceNeedsFlush`, by device number. */
const known = new Map<bigint, Promise<boolean>>();

/**
 * Whether a durable write to this open file must end with a flush of the device's cache. It must when the device has a
 * cache that loses its content in a power cut, and the device cannot write around that cache (FUA). Also true when the
 * kernel does not describe the device, as with btrfs and overlays.
 */
export async function needsFlush(descriptor: number): Promise<boolean> {
  const { dev } = await new Promise<BigIntStats>((resolve, reject) => {
    fstat(descriptor, { bigint: true }, (error, stats) => (error ? reject(error) : resolve(stats)));
  });
  const answer = known.get(dev) ?? deviceNeedsFlush(dev);
  known.set(dev, answer);
  return answer;
}

/** Answers `needsFlush` for a device number. Tests pass another `directory`. */
export async function deviceNeedsFlush(
  device: bigint,
  directory = devicesDirectory,
): Promise<boolean> {
  // The kernel describes a partition's queue in the directory above: that of the whole disk.
  for (const queue of ['queue', '../queue']) {
    const path = join(directory, `${majorOf(device)}:${minorOf(device)}`);
    const [cache, fua] = await Promise.all(
      ['write_cache', 'fua'].map((name) =>
        // `join` would resolve the `..` by text, but the directory is a symbolic link.
        readFile(`${path}/${queue}/${name}`, 'latin1').catch(() => undefined),
      ),
    );
    if (cache !== undefined) return cache.trim() !== 'write through' && fua?.trim() !== '1';
  }
  return true;
}

/** Device numbers are encoded as gnu_dev_makedev(3) describes. */
function majorOf(device: bigint): bigint {
  return ((device >> 8n) & 0xfffn) | ((device >> 32n) & 0xfffff000n);
}

function minorOf(device: bigint): bigint {
  return (device & 0xffn) | ((device >> 12n) & 0xffffff00n);
}
