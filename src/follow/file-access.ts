import { constants, fchmodSync, fstatSync, openSync, readSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Failure } from '../base/errors.ts';
import { loadNativeAddon, type NativeAddon } from '../runtime/native/addon.ts';

let addon: NativeAddon | undefined;

/**
 * Returns the addon, which takes the locks.
 * @throws Failure if it is not built
 */
export function locks(): Pick<NativeAddon, 'lockFile' | 'lockRange'> {
  if (addon !== undefined) return addon;
  const loaded = loadNativeAddon();
  if (loaded.addon?.lockRange === undefined) {
    const reason = loaded.reason ?? 'the addon is out of date';
    throw new Failure(`follow needs Linux and the native addon, for SQLite's locks: ${reason}`);
  }
  addon = loaded.addon;
  return addon;
}

/** Reads into a buffer of its own, which is therefore aligned. Bytes past the end are zeros. */
export function readAt(descriptor: number, position: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafeSlow(length);
  return bytes.fill(0, readSync(descriptor, bytes, 0, length, position));
}

/** Opens or creates a file beside a database. Whoever may read the database needs to read it too. */
export function openCompanion(path: string, database: number): number {
  const descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600);
  const { mode } = fstatSync(database);
  if (fstatSync(descriptor).mode !== mode) fchmodSync(descriptor, mode);
  return descriptor;
}

/** Polls until `attempt` succeeds, which takes a lock. Returns false if it has not after `ms`. */
export async function within(ms: number, attempt: () => boolean): Promise<boolean> {
  for (const deadline = performance.now() + ms; !attempt(); await sleep(1)) {
    if (performance.now() >= deadline) return false;
  }
  return true;
}
