import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { Archive } from '../../archive/archive.ts';
import { ArchiveWriter } from '../../archive/archive-writer.ts';
import { openPlace, readKey } from '../../archive/place.ts';
import { assert } from '../../base/assert.ts';
import type { Index } from '../../base/ids.ts';
import { system } from '../../native/system.ts';
import { nodeClock } from '../process/node-clock.ts';
import { LogReader } from '../thread/log-feed.ts';
import type { ArchiveThreadData, FromArchiveThread, ToArchiveThread } from './archive-messages.ts';

/** Linux gives each thread a priority of its own: requests and Raft come first. */
const priority = 10;
const progressMs = 500;

/** Asks the main thread, which has connections to the other servers, for the newest entry of the leader. */
class NewestEntry {
  readonly #port: MessagePort;
  readonly #waiting = new Map<number, (index: Index | undefined) => void>();
  #last = 0;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  async ask(): Promise<Index> {
    const question = ++this.#last;
    const index = await new Promise<Index | undefined>((resolve) => {
      this.#waiting.set(question, resolve);
      this.#port.postMessage({ type: 'newestEntry', question } satisfies FromArchiveThread);
    });
    if (index === undefined) throw new Error('the leader does not answer');
    return index;
  }

  answer(question: number, index: Index | undefined): void {
    this.#waiting.get(question)?.(index);
    this.#waiting.delete(question);
  }
}

/** The archive thread: compresses, encrypts and stores the log, beside everything that clients wait for. */
async function run(port: MessagePort, data: ArchiveThreadData): Promise<void> {
  system.setThreadPriority(priority);
  const post = (message: FromArchiveThread): void => port.postMessage(message);
  const store = await openPlace(data.place);
  const newestEntry = new NewestEntry(port);
  const writer = new ArchiveWriter({
    ...data,
    newestEntry: () => newestEntry.ask(),
    archive: new Archive(store, data.cluster, readKey(data.place.keyFile)),
    source: new LogReader(data.log),
    clock: nodeClock,
    wallClockMs: () => Date.now(),
  });
  const reporting = setInterval(
    () => post({ type: 'progress', progress: writer.progress }),
    progressMs,
  );
  port.on('message', async (message: ToArchiveThread) => {
    if (message.type === 'newestEntry') {
      newestEntry.answer(message.question, message.index);
      return;
    }
    await writer.stop().catch(() => {});
    clearInterval(reporting);
    post({ type: 'stopped' });
    data.log.close();
    port.close();
  });
}

assert(parentPort !== null, 'this file runs as a thread');
await run(parentPort, workerData as ArchiveThreadData);
