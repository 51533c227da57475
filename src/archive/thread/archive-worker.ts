import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import { RemoteLog } from '../../cluster/raft-thread/remote-log.ts';
import { noKey } from '../../protocol/backup.ts';
import { system } from '../../runtime/native/system.ts';
import { governMemory } from '../../runtime/process/memory-policy/collector.ts';
import { checkEvery, coarseClock, nodeClock } from '../../runtime/process/node-clock.ts';
import { Channel } from '../../runtime/rpc/channel.ts';
import { Archive } from '../format/archive.ts';
import { openLocation } from '../format/archive-location.ts';
import { Keyring } from '../format/keyring.ts';
import { reasonFor } from '../format/timeline.ts';
import { restorableRanges } from '../restore/periods.ts';
import { ArchiveWriter } from '../writer/archive-writer.ts';
import { type ArchiveThreadData, services } from './archive-messages.ts';
import { checkKeyFile } from './key-file-check.ts';

/**
 * The thread's nice value. Linux priorities are per thread, so requests and Raft take precedence.
 */
const priority = 10;
/** The progress also depends on the time, so it is checked this often even if nothing happens. */
const progressMs = 5000;

/**
 * Runs the archive thread, which compresses, encrypts and stores the log off the critical path of
 * requests.
 */
async function run(port: MessagePort, data: ArchiveThreadData): Promise<void> {
  system.setThreadPriority(priority);
  const source = new RemoteLog(data.log);
  governMemory({ garbageBytes: data.garbageBytes, version: () => source.commitIndex });
  const store = await openLocation(data.location);
  const channel = new Channel(port, nodeClock);
  const main = channel.remote(services.mainThread);
  const archive = new Archive(store, data.cluster, new Keyring(data.keys));
  let keyFile = checkKeyFile(data.location.keyFile);
  let isRemembered = data.wasEncrypted;
  let reported = '';
  let foundSnapshot: string | undefined;
  const reportProgress = (): void => {
    const { progress } = writer;
    const text = JSON.stringify([progress, keyFile]);
    if (text !== reported) main.tell('progress', progress, keyFile);
    reported = text;
    if (isRemembered || (progress.key ?? noKey) === noKey) return;
    isRemembered = true;
    main.call('rememberEncryption').catch(() => {
      isRemembered = false;
    });
  };
  const writer = new ArchiveWriter({
    ...data,
    newestEntry: () => main.call('newestEntry'),
    otherAddresses: () => main.call('otherAddresses'),
    isVacant: (address) => main.call('isVacant', address),
    obstacleToKey: () => main.call('obstacleToKey'),
    onErasure: (...erasure) => main.tell('onErasure', ...erasure),
    digestDatabases: () => main.call('digestDatabases'),
    sendHeartbeat: (heartbeat) => main.call('sendHeartbeat', heartbeat),
    rememberArchive: (createdMs) => main.call('rememberArchive', createdMs),
    recordLoss: (what) => main.call('recordLoss', what),
    onTimeline: (timeline, start) =>
      main.tell('timeline', timeline, reasonFor(start), start.cause !== 'upgrade'),
    onDamage: (what) => main.tell('damage', what),
    archive,
    source,
    clock: nodeClock,
    tickClock: coarseClock,
    onProgress: reportProgress,
    wallClockMs: () => Date.now(),
  });
  channel.serve(services.archive, {
    hear(heartbeat) {
      const mayRest = writer.hear(heartbeat);
      reportProgress();
      return mayRest;
    },
    snapshot(request) {
      const progress = writer.snapshot(request);
      reportProgress();
      return progress;
    },
    async findSnapshot(snapshot) {
      // Remember a success, so that the next poll gets the answer even if the storage is slow.
      if (snapshot !== foundSnapshot && !(await archive.hasSnapshot(snapshot))) return 'missing';
      foundSnapshot = snapshot;
      return 'found';
    },
    flush: () => writer.flush(),
    contents: async () => ({
      ranges: await restorableRanges(archive),
      sizeBytes: await store.sizeOf(archive.cluster),
    }),
    stop: () => writer.stop(),
  });
  checkEvery(progressMs, () => {
    keyFile = checkKeyFile(data.location.keyFile);
    reportProgress();
  });
}

assert(parentPort !== null, 'this file runs as a thread');
await run(parentPort, workerData as ArchiveThreadData);
