import { system } from '../../native/system.ts';
import { memoryMarks } from './memory-guard.ts';

const KIB = 1024;
/** A thread fills the memory that it was granted within about this time. */
const fillMs = 200;

/** The room below the memory limit, as all threads see it. It can be sent to a thread. */
export interface SharedHeadroom {
  readonly limitBytes: number;
  /** When the recent grants began, in units of `fillMs`, and their sum in KiB. */
  readonly grants: Int32Array;
}

export function sharedHeadroom(limitBytes: number): SharedHeadroom {
  return { limitBytes, grants: new Int32Array(new SharedArrayBuffer(8)) };
}

/**
 * Whether a heap of SQLite may grow by `bytes`. New memory is not resident until it is written, so
 * recent grants count too: otherwise several threads could each be given the same room.
 */
export function takeHeadroom({ grants, limitBytes }: SharedHeadroom, bytes: number): boolean {
  const period = Number(process.hrtime.bigint() / BigInt(fillMs * 1e6)) | 0;
  if (Atomics.exchange(grants, 0, period) !== period) Atomics.store(grants, 1, 0);
  const size = Math.ceil(bytes / KIB);
  const grantedBytes = (Atomics.add(grants, 1, size) + size) * KIB;
  if (system.residentBytes() + grantedBytes <= memoryMarks.throttle * limitBytes) return true;
  Atomics.sub(grants, 1, size);
  return false;
}
