import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { Archive } from '../../archive/archive.ts';
import { ArchiveWriter } from '../../archive/archive-writer.ts';
import { openPlace, readKey } from '../../archive/place.ts';
import { timelineCauses } from '../../archive/timeline.ts';
import { assert } from '../../base/assert.ts';
import { LogReader } from '../../cluster/raft-thread/log-feed.ts';
import { system } from '../../native/system.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import type {
  ArchiveThreadData,
  FromArchiveThread,
  Questions,
  ToArchiveThread,
} from './archive-messages.ts';

/** Linux gives each thread a priority of its own: requests and Raft come first. */
const priority = 10;
const progressMs = 500;

/** Asks the main thread. */
class MainThread {
  readonly #port: MessagePort;
  readonly #waiting = new Map<
    number,
    { resolve(answer: unknown): void; reject(error: Error): void }
  >();
  #last = 0;

  constructor(port: MessagePort) {
    this.#port = port;
  }

  ask<Question extends keyof Questions>(question: Question): ReturnType<Questions[Question]> {
    const number = ++this.#last;
    const answer = new Promise((resolve, reject) => {
      this.#waiting.set(number, { resolve, reject });
      this.#port.postMessage({ type: 'question', number, question } satisfies FromArchiveThread);
    });
    return answer as ReturnType<Questions[Question]>;
  }

  receive(message: Exclude<ToArchiveThread, { type: 'stop' }>): void {
    const waiting = this.#waiting.get(message.number);
    this.#waiting.delete(message.number);
    if (message.type === 'answer') waiting?.resolve(message.answer);
    else waiting?.reject(new Error(message.reason));
  }
}

/** The archive thread: compresses, encrypts and stores the log, beside everything that clients wait for. */
async function run(port: MessagePort, data: ArchiveThreadData): Promise<void> {
  system.setThreadPriority(priority);
  const post = (message: FromArchiveThread): void => port.postMessage(message);
  const store = await openPlace(data.place);
  const main = new MainThread(port);
  const writer = new ArchiveWriter({
    ...data,
    newestEntry: () => main.ask('newestEntry'),
    membersKnowFormat: () => main.ask('membersKnowFormat'),
    digestDatabases: () => main.ask('digestDatabases'),
    onTimeline: (timeline, cause) =>
      post({
        type: 'timeline',
        timeline,
        because: timelineCauses[cause],
        isAlarming: cause !== 'upgrade',
      }),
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
    if (message.type !== 'stop') {
      main.receive(message);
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
