import { system } from '../native/system.ts';
import type { LargeHeapTurn } from './large-heap-turn.ts';
import { memoryMarks } from './memory-guard.ts';

const kib = 1024;
/**
 * When a thread is allowed to grow its SQLite heap, the granted bytes are subtracted from the
 * available memory for this long. By then the thread has normally written to the new memory, so it
 * shows up in the resident set size instead.
 */
const fillMs = 200;

/**
 * The growth of a SQLite heap is ordinary if it adds at most `stepBytes` and leaves the heap at
 * most `heapBytes` large. Any long statement needs that much for its page caches and its sorter,
 * whereas only large values need more. Ordinary growth is allowed until the process is closer to
 * its memory limit (`memoryMarks.stop`) than other growth is, so that a statement does not fail
 * merely because a snapshot has briefly raised memory usage.
 */
const ordinaryGrowth = { stepBytes: 8 * kib * kib, heapBytes: 40 * kib * kib } as const;
/** SQLite holds a value once as a parameter, and once in the record that it builds. */
const copiesInHeap = 2;

/**
 * Returns the threshold, as a fraction of the memory limit, up to which a SQLite heap may grow by
 * `bytes` to a new size of `sizeBytes`.
 * @param requestBytes the size of the statement's request. Room for its values counts as ordinary,
 * because the request was admitted with it, and only the end of the statement frees them
 */
export function markForGrowth(bytes: number, sizeBytes: number, requestBytes = 0): number {
  const isOrdinary =
    bytes <= ordinaryGrowth.stepBytes + requestBytes &&
    sizeBytes <= ordinaryGrowth.heapBytes + copiesInHeap * requestBytes;
  return isOrdinary ? memoryMarks.stop : memoryMarks.throttle;
}

/**
 * Growth by more than `stepBytes` is for one huge value, which will be copied on its way to the
 * client or the log. It is granted only if there is room for `factor` times its size.
 */
const hugeGrowth = { stepBytes: 32 * kib * kib, factor: 2.5 } as const;
/** A heap beyond this fraction of the limit needs the `LargeHeapTurn` to grow by a large step. */
const largeHeapShare = 1 / 20;
/** How long a thread waits for other statements to free memory, and how often it checks. */
const headroomWait = { maxMs: 5000, pollMs: 25 } as const;

/** The headroom below the memory limit, shared by all threads. It can be sent to a worker. */
export interface SharedHeadroom {
  readonly limitBytes: number;
  /**
   * Two counters in shared memory: the number of the current time window (each lasts `fillMs`), and
   * the KiB of heap growth granted to all threads during that window.
   */
  readonly grants: Int32Array;
  /** The shared memory of `LargeHeapTurn`. */
  readonly turn: BigInt64Array;
  /** A flag that each waiting thread keeps setting, and `takeDemand` clears. */
  readonly demand: Int32Array;
}

export function sharedHeadroom(limitBytes: number): SharedHeadroom {
  return {
    limitBytes,
    grants: new Int32Array(new SharedArrayBuffer(8)),
    turn: new BigInt64Array(new SharedArrayBuffer(8)),
    demand: new Int32Array(new SharedArrayBuffer(4)),
  };
}

/** Returns true if a thread has waited for headroom since the last call. */
export function takeDemand({ demand }: SharedHeadroom): boolean {
  return Atomics.exchange(demand, 0, 0) === 1;
}

/**
 * Returns true if a SQLite heap may grow by `bytes` without passing `mark`, and records that. New
 * memory is not resident until it is written, so recent grants are counted too. Otherwise several
 * threads could claim the same headroom.
 */
function takeHeadroom(
  { grants, limitBytes }: SharedHeadroom,
  bytes: number,
  mark: number,
): boolean {
  const period = Number(process.hrtime.bigint() / BigInt(fillMs * 1e6)) | 0;
  if (Atomics.exchange(grants, 0, period) !== period) Atomics.store(grants, 1, 0);
  const size = Math.ceil(neededFor(bytes) / kib);
  const grantedBytes = (Atomics.add(grants, 1, size) + size) * kib;
  if (system.residentBytes() + grantedBytes <= mark * limitBytes) return true;
  Atomics.sub(grants, 1, size);
  return false;
}

function neededFor(bytes: number): number {
  return bytes > hugeGrowth.stepBytes ? hugeGrowth.factor * bytes : bytes;
}

/**
 * Returns a form of `takeHeadroom` for an SQL thread, which blocks for a while before it gives up.
 * @param block runs a function that blocks, and lets other threads use the CPU meanwhile
 * @param requestBytes returns the size of the running statement's request
 */
export function headroomWaiter(
  headroom: SharedHeadroom,
  turn: LargeHeapTurn,
  block: (wait: () => void) => void,
  requestBytes: () => number,
): (bytes: number, sizeBytes: number, spareBytes: number) => boolean {
  const neverSignaled = new Int32Array(new SharedArrayBuffer(4));
  let gaveUpAt = Number.NEGATIVE_INFINITY;
  return (bytes, sizeBytes, spareBytes) => {
    const isLarge =
      bytes > ordinaryGrowth.stepBytes && sizeBytes > largeHeapShare * headroom.limitBytes;
    const mark = markForGrowth(bytes - spareBytes, sizeBytes - spareBytes, requestBytes());
    // A statement may hold the write lock, so it must not wait for memory that it can do without.
    if (spareBytes > 0 && mark === memoryMarks.stop) {
      if (takeHeadroom(headroom, bytes, memoryMarks.throttle)) return true;
      Atomics.store(headroom.demand, 0, 1);
      return false;
    }
    if (isLarge && !turn.tryTake()) block(() => turn.take());
    const start = performance.now();
    const canFit = sizeBytes - bytes + neededFor(bytes) < memoryMarks.reclaim * headroom.limitBytes;
    // After a refusal, SQLite's allocator asks again for less.
    const mayWait = canFit && start - gaveUpAt > headroomWait.maxMs;
    while (!takeHeadroom(headroom, bytes, mark)) {
      if (!mayWait) return false;
      if (performance.now() - start > headroomWait.maxMs) {
        // Nothing is left to reclaim. A full page cache must not make a stored value unreadable.
        const isHuge = bytes > hugeGrowth.stepBytes;
        if (isHuge && takeHeadroom(headroom, bytes, memoryMarks.stop)) return true;
        gaveUpAt = performance.now();
        return false;
      }
      Atomics.store(headroom.demand, 0, 1);
      block(() => Atomics.wait(neverSignaled, 0, 0, headroomWait.pollMs));
      if (isLarge) turn.tryTake();
    }
    return true;
  };
}
