import { setTimeout } from 'node:timers/promises';
import { parentPort } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import { system } from '../../runtime/native/system.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { Channel } from '../../runtime/rpc/channel.ts';
import { Parcel } from '../../runtime/rpc/parcel.ts';
import { scrubDirectory } from '../../storage/scrub/scrub-directory.ts';
import { SlowDisk } from '../../storage/scrub/slow-disk.ts';
import { scrubService } from './scrub-service.ts';

/**
 * The nice value of this thread, which gives requests and Raft precedence over the scrub. Linux
 * applies it per thread.
 */
const priority = 10;
/** The maximum fraction of the disk's time that this thread uses. */
const shareOfDisk = 1 / 20;
/** The maximum read rate, since verification also costs CPU time. */
const maxBytesPerMs = 32 * 1024;

assert(parentPort !== null, 'this file runs as a thread');
system.setThreadPriority(priority);
let readBytes = 0;
const disk = new SlowDisk(async (bytes, tookMs) => {
  readBytes += bytes;
  await setTimeout(Math.max(tookMs * (1 / shareOfDisk - 1), bytes / maxBytesPerMs));
});
new Channel(parentPort, nodeClock).serve(scrubService, {
  async *damages(directory) {
    for await (const damage of scrubDirectory(disk, directory)) yield new Parcel(damage, 1);
  },
  readBytes: () => readBytes,
});
