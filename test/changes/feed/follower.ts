import { setTimeout as pause } from 'node:timers/promises';
import { until } from '../../support/until.ts';
import { Subscriber } from './subscriber.ts';

/**
 * A consumer that reads a database's change feed in the documented way. It occasionally reconnects
 * to another server, even in the middle of a commit.
 */
export class Follower {
  /**
   * The feed position (cursor) that came with the initial rows. The `cursor` field below is the
   * position of the latest commit received.
   */
  firstCursor;
  cursor;
  connections = 0;
  /**
   * The number of feed lines received without a cursor. A large transaction is split over several
   * lines, and only the last of them has one.
   */
  linesWithoutCursor = 0;
  database;
  #lastTexts = [];
  /**
   * Scales the time spent on a connection. It doubles whenever that time was too short for a commit,
   * so that even the largest one eventually arrives on a slow machine.
   */
  #patience = 1;
  #failure;
  #isStopped = false;
  #running;

  /**
   * @param parameters the query parameters of every request, other than `initial` and `after`
   * @param onCommit called with the lines of each complete commit
   */
  constructor(database, addresses, random, parameters, onCommit) {
    this.database = database;
    this.#running = this.#run(addresses, random, parameters, onCommit).catch((error) => {
      this.#failure = error;
    });
  }

  /** Waits until the feed lines of the most recent commit that changed anything contain `text`. */
  async until(text) {
    await until(
      () => this.#failure !== undefined || this.#lastTexts.some((line) => line.includes(text)),
      () => `the reader of ${this.database} has ${text}; it is at ${this.cursor}`,
      2,
    );
    if (this.#failure !== undefined) throw this.#failure;
  }

  async stop() {
    this.#isStopped = true;
    await this.#running;
  }

  async #run(addresses, random, parameters, onCommit) {
    while (!this.#isStopped) {
      const address = addresses[random.int(0, addresses.length - 1)];
      const start = this.cursor === undefined ? { initial: 'all' } : { after: this.cursor };
      const path = `${this.database}/changes?${new URLSearchParams({ ...start, ...parameters })}`;
      const subscriber = await Subscriber.open(address, path).catch(() => undefined);
      if (subscriber?.status === 200) await this.#read(subscriber, random.int(50, 1500), onCommit);
      else await pause(100);
      subscriber?.close();
      if (![undefined, 200, 503].includes(subscriber?.status)) {
        throw new Error(`${address}/${path}: ${subscriber.status} ${subscriber.texts}`);
      }
    }
  }

  async #read(subscriber, forMs, onCommit) {
    this.connections++;
    let pending = [];
    let hasCursor = false;
    const end = performance.now() + forMs * this.#patience;
    while (performance.now() < end && !this.#isStopped) {
      await pause(20);
      for (const text of subscriber.texts.splice(0)) {
        const { changes, cursor, error } = JSON.parse(text);
        if (['NO_LEADER', 'STOPPING', 'BUSY'].includes(error?.code)) return;
        if (error !== undefined) throw new Error(text);
        pending.push(text);
        if (cursor === undefined) {
          this.linesWithoutCursor++;
          continue;
        }
        onCommit(pending);
        if (pending.length > 1 || changes.length > 0) this.#lastTexts = pending;
        pending = [];
        this.firstCursor ??= cursor;
        this.cursor = cursor;
        hasCursor = true;
      }
      if (subscriber.hasEnded) return;
    }
    this.#patience = hasCursor && pending.length === 0 ? 1 : 2 * this.#patience;
  }
}
