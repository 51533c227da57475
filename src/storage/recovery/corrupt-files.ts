import { basename, join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import type { Disk, ReadableFile, WritableFile } from '../disk/disk.ts';

/** Durably renames a file to `corrupt-<time>-<name>`. */
export async function moveAside(
  disk: Disk,
  directory: string,
  path: string,
  nanoseconds: bigint,
): Promise<void> {
  await disk.rename(path, await asidePath(disk, directory, path, nanoseconds));
  await disk.syncDirectory(directory);
}

/** Durably copies a file to `corrupt-<time>-<name>`. */
export async function copyAside(
  disk: Disk,
  directory: string,
  path: string,
  nanoseconds: bigint,
): Promise<void> {
  const source = await disk.openForReading(path);
  try {
    const target = await disk.create(await asidePath(disk, directory, path, nanoseconds));
    try {
      await copyBytes(source, target);
      await target.sync();
    } finally {
      await target.close();
    }
  } finally {
    await source.close();
  }
  await disk.syncDirectory(directory);
}

async function copyBytes(source: ReadableFile, target: WritableFile): Promise<void> {
  const buffer = Buffer.alloc(copyStepBytes);
  for (let offset = 0; offset < source.sizeBytes; offset += copyStepBytes) {
    const count = await source.read(buffer, offset);
    await target.write(buffer.subarray(0, count), offset);
  }
}

const copyStepBytes = 1024 * 1024;

/** Returns an unused path of the form `corrupt-<time>-<name>`. */
async function asidePath(
  disk: Disk,
  directory: string,
  path: string,
  nanoseconds: bigint,
): Promise<string> {
  const names = await disk.list(directory);
  let at = nanoseconds;
  while (names.includes(`corrupt-${at}-${basename(path)}`)) at += 1n;
  return join(directory, `corrupt-${at}-${basename(path)}`);
}

/** Returns the current time, for naming files that are moved aside. */
export function nanosecondsOf(clock: Clock): bigint {
  return BigInt(Math.floor(clock.now() * 1000)) * 1000n;
}
