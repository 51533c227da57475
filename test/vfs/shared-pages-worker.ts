import { readSync } from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';
import { seededRandom } from '../../src/base/random.ts';
import { type PageChanges, SharedPages } from '../../src/vfs/pool/shared-pages.ts';

/**
 * The worker's input: the pages to read, which `filedPages` in checkpoint-source.test.ts has
 * created.
 */
export interface ReaderData {
  readonly changes: PageChanges;
  readonly first: number;
  readonly count: number;
  /**
   * Element 0 tells the worker to exit if it is nonzero. Element 1 counts its reads, and element 2
   * those that came from memory.
   */
  readonly stop: Int32Array;
}

/** Reads random pages until it is told to stop. Every word of a page equals its block number. */
const { changes, count, first, stop } = workerData as ReaderData;
let fromFile = 0;
const pages = new SharedPages({
  read: (descriptor, target, offset) => {
    fromFile++;
    return readSync(descriptor, target, 0, target.length, offset);
  },
  checksum: (page) => page[0] ?? 0,
  isWholeBatch: () => false,
  ask: (slot) => parentPort?.postMessage({ asked: slot }),
});
pages.follow(changes);
parentPort?.postMessage('began');
const random = seededRandom(9);
let reads = 0;
let wrong = 0;
while (Atomics.load(stop, 0) === 0) {
  const at = 3 * random.int(0, count / 3 - 1) + random.int(0, 1);
  const { buffer, byteOffset } = pages.page(first + at);
  Atomics.store(stop, 1, ++reads);
  Atomics.store(stop, 2, reads - fromFile);
  // Check the page repeatedly, because its content must stay unchanged until this thread requests
  // the next page.
  const words = new Uint32Array(buffer, byteOffset, 1024);
  for (let round = 0; round < 20; round++) if (words.some((word) => word !== at + 1)) wrong++;
}
parentPort?.postMessage({ reads, wrong, fromMemory: reads - fromFile });
