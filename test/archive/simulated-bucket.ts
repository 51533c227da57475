import { createHash } from 'node:crypto';
import { fenceIndex } from '../../src/archive/format/names.ts';
import type { ObjectStore, StoredObject } from '../../src/archive/store/object-store.ts';
import type { Clock } from '../../src/base/clock.ts';
import { Failure } from '../../src/base/errors.ts';
import type { Random } from '../../src/base/random.ts';

/** A bucket's current fault settings. */
export interface Weather {
  /** The maximum latency of a request. */
  slowMs: number;
  /** The percentage of requests that fail. Half of those still take effect. */
  failures: number;
  /** Whether the bucket rejects all writes. */
  full: boolean;
}

/**
 * A server, as a client of the bucket. A dead server receives no responses, but its requests in
 * flight may still take effect.
 */
export interface BucketClient {
  isAlive: boolean;
}

/**
 * Identifies a kind of bucket request by its operation and the directory of its object, such as
 * `put log` or `remove parts`.
 */
export type Step = `${'list' | 'get' | 'put' | 'replace' | 'remove'} ${string}`;

/** A read-only client, such as the test itself. */
export const reader: BucketClient = { isAlive: true };

/** The contents that no bucket hands out, as in cold storage. Overwriting an object thaws it. */
export const frozen = new WeakSet<Buffer>();

/** The objects of a simulated bucket. `seenBy` returns one server's view of it. */
export class SimulatedBucket {
  readonly objects = new Map<string, Buffer>();
  /**
   * The highest Raft log index that any object stored in this bucket has ever covered, be it a log
   * object or a snapshot.
   */
  lastEntry = 0;
  /**
   * Decides whether the server dies before a request takes effect, or after that but before the
   * response arrives.
   */
  deathAt: (step: Step) => 'before' | 'after' | undefined = () => undefined;
  /** The requests so far. A listing counts once, because real pages are much longer than these. */
  readonly requests: Step[] = [];
  readonly weather: Weather = { slowMs: 50, failures: 0, full: false };
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #isAtomic: boolean;

  /**
   * @param isAtomic whether conditional writes are honoured; some S3 servers ignore the condition
   */
  constructor(clock: Clock, random: Random, isAtomic: boolean) {
    this.#clock = clock;
    this.#random = random;
    this.#isAtomic = isAtomic;
  }

  seenBy(client: BucketClient): ObjectStore {
    const { objects } = this;
    const ask = <T>(step: Step, work: () => T): Promise<T> => {
      if (!step.startsWith('list')) this.requests.push(step);
      return this.#ask(client, step, work);
    };
    const tagAt = (name: string): string | undefined => tagOf(objects.get(name));
    const replace = async (name: string, bytes: Buffer, expected: string | undefined) => {
      const get = (): Promise<string | undefined> => ask(stepOf('get', name), () => tagAt(name));
      if (!this.#isAtomic && (await get()) !== expected) return undefined;
      return ask(stepOf('replace', name), () => {
        if (this.#isAtomic && tagAt(name) !== expected) return undefined;
        objects.set(name, bytes);
        return tagAt(name);
      });
    };
    return {
      lacksConditions: !this.#isAtomic,
      list: (directory, after = '') => this.#list(ask, directory, after),
      get: (name) =>
        ask(stepOf('get', name), (): StoredObject | undefined => {
          const bytes = objects.get(name);
          return bytes && { bytes, tag: tagOf(bytes) ?? '' };
        }).then((object) => {
          if (object && frozen.has(object.bytes)) throw new Failure('403 InvalidObjectState');
          return object;
        }),
      put: (name, bytes) =>
        ask(stepOf('put', name), () => {
          objects.set(name, bytes);
          const [, last = 0] = /\/(?:log\/\d+-|snapshots\/)(\d+)-/.exec(name) ?? [];
          if (Number(last) < fenceIndex) this.lastEntry = Math.max(this.lastEntry, Number(last));
        }),
      replace,
      remove: (name) => ask(stepOf('remove', name), () => void objects.delete(name)),
    };
  }

  async *#list(
    ask: (step: Step, work: () => string[]) => Promise<string[]>,
    directory: string,
    after: string,
  ): AsyncGenerator<string> {
    this.requests.push(stepOf('list', `${directory}/`));
    const prefix = directory === '' ? '' : `${directory}/`;
    const page = (from: string): string[] => {
      const names = [...this.objects.keys()]
        .filter((name) => name.startsWith(prefix))
        .map((name) => name.slice(prefix.length).replace(/\/.*/, '/'));
      return [...new Set(names)]
        .filter((name) => name > from)
        .sort()
        .slice(0, 10);
    };
    for (let from = after; ; ) {
      const names = await ask(stepOf('list', `${directory}/`), () => page(from));
      const last = names.at(-1);
      if (last === undefined) return;
      yield* names;
      from = last;
    }
  }

  #ask<T>(client: BucketClient, step: Step, work: () => T): Promise<T> {
    const { failures, full, slowMs } = this.weather;
    const fails = this.#random.int(1, 100) <= failures;
    const isDone = !fails || this.#random.int(0, 1) === 0;
    const sentMs = this.#random.int(1, slowMs);
    return new Promise((resolve, reject) => {
      this.#clock.after(sentMs, () => {
        const death = client.isAlive ? this.deathAt(step) : undefined;
        if (death !== undefined) client.isAlive = false;
        if (death === 'before') return;
        const isRefused = full && /^(put|replace)/.test(step);
        const result = isDone && !isRefused ? work() : undefined;
        this.#clock.after(this.#random.int(1, slowMs), () => {
          if (!client.isAlive) return;
          if (fails || isRefused) reject(new Error('the bucket is not responding'));
          else resolve(result as T);
        });
      });
    });
  }
}

function stepOf(request: 'list' | 'get' | 'put' | 'replace' | 'remove', name: string): Step {
  const [, directory = ''] = name.replace(/timelines\/[^/]+\//, '').split('/');
  return `${request} ${directory}`;
}

function tagOf(bytes: Buffer | undefined): string | undefined {
  return bytes && createHash('sha256').update(bytes).digest('hex');
}
