import { getHeapStatistics } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { setV8Flag } from '../../runtime/process/v8-flags.ts';

/** The length, in characters, from which a row's copies are worth a garbage collection. */
const longRowLength = 256 * 1024;
/** The growth in memory that justifies another collection. */
const maxGrowthBytes = 8 * 1024 ** 2;

let collect: (() => void) | undefined;
let liveBytes = 0;

/**
 * Frees the copies that earlier steps made of long rows. Call it before a step that copies `length`
 * characters. Left to itself, V8 lets dozens of such copies pile up.
 */
export function makeRoomFor(length: number): void {
  if (length < longRowLength || usedBytes() < liveBytes + maxGrowthBytes) return;
  if (collect === undefined) setV8Flag('--expose-gc');
  collect ??= runInNewContext('gc') as () => void;
  collect();
  liveBytes = usedBytes();
}

/** Returns the start of a cell as a new string. A slice would keep the whole row in memory. */
export function startOf(cell: string): string {
  return structuredClone(cell.slice(0, 100));
}

function usedBytes(): number {
  const { external_memory, used_heap_size } = getHeapStatistics();
  return used_heap_size + external_memory;
}
