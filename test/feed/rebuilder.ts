import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Copy } from '../changes/copy.ts';
import { until } from '../support/until.ts';
import { command, Subscriber } from './subscriber.ts';

/** Integers become bigints and floats numbers, as in `Copy`. */
function parseExactly(text) {
  const marked = text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.e+-]*/g, (token) =>
    /^-?\d+$/.test(token) ? `{"#":"${token}"}` : token,
  );
  return JSON.parse(marked, (_, value) => (value?.['#'] ? BigInt(value['#']) : value));
}

function changeOf(event) {
  if ('sql' in event) {
    const { addedColumns = {}, renamedColumns = {} } = event;
    return {
      ...event,
      addedColumns: Object.entries(addedColumns),
      renamedColumns: Object.entries(renamedColumns),
    };
  }
  return {
    ...event,
    columns: Object.keys(event.new ?? event.old),
    keyColumns: Object.keys(event.key),
    key: Object.values(event.key),
    old: event.old && Object.values(event.old),
    new: event.new && Object.values(event.new),
  };
}

/**
 * Keeps a copy of a database from its feed alone, and moves to another server every now and then. `Copy` refuses a change whose old row it
 * does not have, so a change that is missed or comes twice fails at once.
 */
export class Rebuilder {
  copy = new Copy();
  /** Of the initial rows, and of the last commit. */
  firstCursor;
  cursor;
  connections = 0;
  changes = 0;
  /** Lines of large transactions. */
  linesWithoutCursor = 0;
  #database;
  #lastText = '';
  #failure;
  #isStopped = false;
  #running;

  constructor(database, addresses, random) {
    this.#database = database;
    this.#running = this.#run(addresses, random).catch((error) => {
      this.#failure = error;
    });
  }

  /** Waits until the last applied commit contains `text`. */
  async until(text) {
    await until(
      () => this.#failure !== undefined || this.#lastText.includes(text),
      () => `the reader of ${this.#database} has ${text}; it is at ${this.cursor}`,
      2,
    );
    if (this.#failure !== undefined) throw this.#failure;
  }

  async stop() {
    this.#isStopped = true;
    await this.#running;
  }

  /** Throws unless native SQLite reads the same from a dump. */
  async check(address, folder) {
    const file = join(folder, `${this.#database}.db`);
    await command(address, 'dump', this.#database, file);
    const script = [join(import.meta.dirname, '../changes/native.py'), folder, file, 'base64'];
    const content = JSON.parse(execFileSync('python3', script, { maxBuffer: 1 << 29 }));
    const { sqlite_sequence, ...tables } = content.tables;
    this.copy.check({ ...content, tables });
  }

  async #run(addresses, random) {
    while (!this.#isStopped) {
      const address = addresses[random.int(0, addresses.length - 1)];
      const query = this.cursor === undefined ? 'initial=all' : `after=${this.cursor}`;
      const path = `${this.#database}/changes?${query}`;
      const subscriber = await Subscriber.open(address, path).catch(() => undefined);
      if (subscriber?.status === 200) await this.#read(subscriber, random.int(50, 1500));
      else await pause(100);
      subscriber?.close();
      if (![undefined, 200, 503].includes(subscriber?.status)) {
        throw new Error(`${address}/${path}: ${subscriber.status} ${subscriber.texts}`);
      }
    }
  }

  async #read(subscriber, forMs) {
    this.connections++;
    let pending = [];
    for (const end = performance.now() + forMs; performance.now() < end && !this.#isStopped; ) {
      await pause(20);
      for (const text of subscriber.texts.splice(0)) {
        const { changes, cursor, error } = parseExactly(text);
        if (['NO_LEADER', 'STOPPING', 'BUSY'].includes(error?.code)) return;
        if (error !== undefined) throw new Error(text);
        pending = pending.concat(changes);
        if (cursor === undefined) {
          this.linesWithoutCursor++;
          continue;
        }
        for (const event of pending) this.copy.apply(changeOf(event));
        if (pending.length > 0) this.#lastText = text;
        this.changes += pending.length;
        pending = [];
        this.firstCursor ??= cursor;
        this.cursor = cursor;
      }
      if (subscriber.hasEnded) return;
    }
  }
}
