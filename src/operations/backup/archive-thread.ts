import { Worker } from 'node:worker_threads';
import type { ArchiveProgress } from '../../archive/archive-writer.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { ArchiveStatus } from '../observe/status.ts';
import type {
  ArchiveThreadData,
  FromArchiveThread,
  Questions,
  ToArchiveThread,
} from './archive-messages.ts';

/** The compiled file runs the compiled thread, the source runs the source. */
const ENTRY = new URL(
  import.meta.url.endsWith('.ts') ? './archive-worker.ts' : './archive-worker.js',
  import.meta.url,
);

/** The archive lags when it is older than this, and older than ten intervals. */
const lagMs = 60_000;
const checkMs = 1000;
/** How long a stopping server waits for the rest of its log to reach the archive. */
const stopMs = 5000;

/** Runs the archive thread, and warns when the archive lags. */
export class ArchiveThread {
  readonly #data: ArchiveThreadData;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #worker: Worker;
  readonly #startedAt: number;
  #progress: ArchiveProgress = {
    writer: undefined,
    completeAt: undefined,
    timeline: undefined,
    problem: undefined,
  };
  #warned = false;
  #timer: Timer | undefined;
  #ended: () => void = () => {};
  #isOver = false;

  constructor(data: ArchiveThreadData, questions: Questions, clock: Clock, logger: Logger) {
    this.#data = data;
    this.#clock = clock;
    this.#startedAt = clock.now();
    this.#logger = logger;
    this.#worker = new Worker(ENTRY, {
      name: 'archive',
      workerData: data,
      transferList: [data.log],
    });
    this.#worker.on('message', (message: FromArchiveThread) => {
      if (message.type === 'progress') this.#progress = message.progress;
      else if (message.type === 'stopped') this.#end();
      else if (message.type === 'question')
        void this.#answer(message.number, questions[message.question]);
      else {
        const { because, isAlarming, timeline } = message;
        const fields = { to: data.place.to, timeline, because };
        logger[isAlarming ? 'warn' : 'info'](fields, 'the archive begins a new timeline');
      }
    });
    this.#worker.on('error', (error) => {
      logger.error({ err: error }, 'the archive is not written any more: start the server again');
      this.#progress = { ...this.#progress, problem: error.message };
    });
    this.#worker.on('exit', () => this.#end());
    this.#watch();
  }

  get status(): ArchiveStatus {
    const { completeAt, problem, timeline, writer } = this.#progress;
    const since = this.#clock.now() - (completeAt ?? this.#startedAt);
    const ageMs = completeAt === undefined ? undefined : Math.max(0, Math.ceil(since));
    const lags = since > Math.max(lagMs, 10 * this.#data.intervalMs);
    return { to: this.#data.place.to, writer, ageMs, timeline, lags, problem };
  }

  /** Brings the rest of the log into the archive, if that is possible soon, and ends the thread. */
  async stop(): Promise<void> {
    this.#timer?.cancel();
    let limit: Timer | undefined;
    if (!this.#isOver) {
      await new Promise<void>((resolve) => {
        this.#ended = resolve;
        this.#worker.postMessage({ type: 'stop' } satisfies ToArchiveThread);
        limit = this.#clock.after(stopMs, resolve);
      });
      limit?.cancel();
    }
    await this.#worker.terminate();
  }

  async #answer(number: number, ask: () => Promise<unknown>): Promise<void> {
    const message: ToArchiveThread = await ask().then(
      (answer) => ({ type: 'answer', number, answer }),
      (error: Error) => ({ type: 'noAnswer', number, reason: error.message }),
    );
    if (!this.#isOver) this.#worker.postMessage(message);
  }

  #end(): void {
    this.#isOver = true;
    this.#ended();
  }

  #watch(): void {
    const { ageMs, lags, problem, to, writer } = this.status;
    // A wrong setting shows at once. Later the bucket may be away for a while.
    const mustWarn = lags || (ageMs === undefined && problem !== undefined);
    if (mustWarn !== this.#warned) {
      this.#warned = mustWarn;
      if (mustWarn) this.#logger.warn({ to, ageMs, writer, problem }, 'the archive lags behind');
      else this.#logger.info({ to, writer }, 'the archive is up to date again');
    }
    this.#timer = this.#clock.after(checkMs, () => this.#watch());
  }
}
