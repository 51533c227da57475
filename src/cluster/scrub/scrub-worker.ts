import { setTimeout } from 'node:timers/promises';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import { system } from '../../native/system.ts';
import { scrubDirectory } from '../../storage/scrub/scrub-directory.ts';
import { SlowDisk } from '../../storage/scrub/slow-disk.ts';
import type { FromScrubThread, ScrubThreadData } from './scrub-messages.ts';

/** Linux gives each thread a priority of its own: requests and Raft come first. */
const priority = 15;
/** The part of the disk's time that this thread uses at most. */
const shareOfDisk = 1 / 20;
/** It never reads faster than this: checking takes processor time, too. */
const mostBytesPerMs = 32 * 1024;

async function run(port: MessagePort, { directory }: ScrubThreadData): Promise<void> {
  const post = (message: FromScrubThread): void => port.postMessage(message);
  system.setThreadPriority(priority);
  let readBytes = 0;
  const disk = new SlowDisk(async (bytes, tookMs) => {
    readBytes += bytes;
    await setTimeout(Math.max(tookMs * (1 / shareOfDisk - 1), bytes / mostBytesPerMs));
  });
  for await (const damage of scrubDirectory(disk, directory)) post({ type: 'damage', damage });
  post({ type: 'end', readBytes });
}

assert(parentPort !== null, 'this file runs as a thread');
await run(parentPort, workerData as ScrubThreadData);
