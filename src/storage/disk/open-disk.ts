import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { loadNativeAddon, type NativeAddon } from '../../runtime/native/addon.ts';
import { blockBytes, type Disk } from './disk.ts';
import { NativeDisk } from './native-disk.ts';
import { NodeDisk, touch } from './node-disk.ts';

/** The backends for writing the log, in order of preference. */
export const diskBackends = ['io_uring', 'thread', 'node'] as const;
export type DiskBackend = (typeof diskBackends)[number];

export interface OpenedDisk {
  readonly disk: Disk;
  readonly backend: DiskBackend;
  /** Why a better backend was not chosen. Empty if this is the best one. */
  readonly reason: string;
}

/**
 * Opens the `wanted` backend or, by default, the best one that works on this machine. The disk must
 * only be used on the thread that opened it.
 *
 * @throws Error if the requested backend does not work here
 */
export function openDisk(wanted: DiskBackend | 'auto' = 'auto'): OpenedDisk {
  if (wanted === 'node') return { disk: new NodeDisk(), backend: 'node', reason: 'asked for' };
  const { addon, reason } = loadNativeAddon();
  if (addon === undefined) {
    if (wanted !== 'auto') throw new Error(`no native back end: ${reason}`);
    return { disk: new NodeDisk(), backend: 'node', reason };
  }
  return wanted === 'auto' ? bestOf(addon) : exactly(addon, wanted);
}

/**
 * Like `openDisk`, but also checks that the backend works in `directory`. The `thread` backend uses
 * a system call that some kernels, such as gVisor, reject, and the only way to find out is to try.
 * If `auto` selects that backend, this function therefore performs a test write, and falls back to
 * node:fs if it is rejected.
 */
export async function openDiskFor(
  directory: string,
  wanted: DiskBackend | 'auto',
): Promise<OpenedDisk> {
  const opened = openDisk(wanted);
  if (wanted !== 'auto' || opened.backend !== 'thread') return opened;
  const refusal = await refusalOfWrite(opened.disk, directory);
  if (refusal === undefined) return opened;
  if (opened.disk instanceof NativeDisk) opened.disk.close();
  const reason = `${opened.reason}; the kernel refuses the writes of a writer thread: ${refusal}`;
  return { disk: new NodeDisk(), backend: 'node', reason };
}

/** The error codes with which a kernel or sandbox rejects a system call or one of its flags. */
const refusals = ['ENOTSUP', 'ENOSYS', 'EINVAL', 'EPERM'];

/**
 * Attempts a durable write in `directory`, and returns the error code if the kernel does not
 * support it. Other failures, such as a full disk, are left for the log's own writes to handle.
 */
export async function refusalOfWrite(disk: Disk, directory: string): Promise<string | undefined> {
  const path = join(directory, `tmp-probe-${process.pid}`);
  try {
    await touch(path);
    const file = await disk.openLog(path);
    await file.writeDurably(disk.allocate(blockBytes), 0).finally(() => file.close());
    return undefined;
  } catch (error) {
    return refusals.find((code) => code === (error as NodeJS.ErrnoException).code);
  } finally {
    await rm(path, { force: true });
  }
}

function exactly(addon: NativeAddon, backend: 'io_uring' | 'thread'): OpenedDisk {
  return { disk: new NativeDisk(addon, backend === 'io_uring'), backend, reason: 'asked for' };
}

/**
 * Opens the best native backend. io_uring can be available and still fail to initialize, for
 * example because of a memory limit.
 */
function bestOf(addon: NativeAddon): OpenedDisk {
  let obstacle = addon.ioUringObstacle();
  if (obstacle === null) {
    try {
      return { disk: new NativeDisk(addon, true), backend: 'io_uring', reason: '' };
    } catch (error) {
      obstacle = (error as Error).message;
    }
  }
  const reason = `io_uring is not available: ${obstacle}`;
  try {
    return { disk: new NativeDisk(addon, false), backend: 'thread', reason };
  } catch (error) {
    const both = `${reason}; a writer thread is not available: ${(error as Error).message}`;
    return { disk: new NodeDisk(), backend: 'node', reason: both };
  }
}
