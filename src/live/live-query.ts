import { setTimeout as pause } from 'node:timers/promises';
import { DqliteError, errorTable } from '../base/errors.ts';
import type { Identity } from '../gateway/ports/access.ts';
import {
  type ClientMemory,
  type MemoryHolder,
  MemoryShare,
} from '../gateway/sessions/client-memory.ts';
import { type ClusterContact, DOUBT_MS } from './cluster-contact.ts';
import type { Mark, PageWatch, ReadPages } from './page-watch.ts';
import type { QueryRunner, Select } from './query-runner.ts';
import { type LiveFormat, type Result, ResultLine } from './result-line.ts';
import type { RunQueue } from './run-queue.ts';

/** What a client subscribes to. */
export interface LiveSelect extends Select {
  readonly format: LiveFormat;
}

/** The dependencies of `LiveQuery`. */
export interface LiveQueryDependencies {
  readonly clientMemory: ClientMemory;
  readonly contact: ClusterContact;
  /** Counts the runs, for the metrics. */
  readonly counts: { runs: number };
  /** The value of --live-interval. */
  readonly intervalMs: number;
  /** @throws when a result may not have so many bytes */
  readonly checkSize: (bytes: number) => void;
  readonly queue: RunQueue;
  readonly runner: QueryRunner;
}

/** A server that cannot run a query itself does not see its pages, and asks the leader again after this time. */
const POLL_MS = 250;

/** Table-valued functions that show the size of a database. */
const sizeFunctions = /pragma_(page|freelist)_count|dbstat|dbpage/i;

const accessWires: readonly number[] = [errorTable.mayNotOpen.wire, errorTable.mayOnlyRead.wire];

/** One client of a live query. */
class Subscriber {
  readonly identity: Identity;
  /** The first run whose result is new enough for this client. */
  firstRun = Number.POSITIVE_INFINITY;
  failure: { readonly error: unknown } | undefined;
  wake: (() => void) | undefined;

  constructor(identity: Identity) {
    this.identity = identity;
  }
}

/** One query, which runs again when its pages have changed, and all clients that get its results. */
export class LiveQuery implements MemoryHolder {
  readonly memory: MemoryShare;
  /** Aborted when the last client has left, or the query has failed. */
  readonly ended: AbortSignal;
  readonly #select: LiveSelect;
  readonly #watch: PageWatch;
  readonly #deps: LiveQueryDependencies;
  readonly #subscribers = new Set<Subscriber>();
  readonly #ending = new AbortController();
  /** How many runs have begun. */
  #runs = 0;
  /** Settles at the end of the last run that has begun. */
  #running: Promise<unknown> = Promise.resolve();
  #latest: (Result & { readonly run: number; readonly at: number }) | undefined;
  /** No page of the latest result is known to have changed. */
  #isWatched = false;

  constructor(select: LiveSelect, watch: PageWatch, deps: LiveQueryDependencies) {
    this.#select = select;
    this.#watch = watch;
    this.#deps = deps;
    this.ended = this.#ending.signal;
    this.memory = new MemoryShare(deps.clientMemory);
    deps.clientMemory.add(this);
    this.#keepCurrent().catch((error: unknown) => this.#end({ error }));
  }

  /** This server would have heard of a change. */
  get isCurrent(): boolean {
    const at = Math.max(this.#deps.contact.confirmedAt, this.#latest?.at ?? -DOUBT_MS);
    return performance.now() - at < DOUBT_MS;
  }

  /**
   * Gives `send` the present result, and then each other one, until `left` is aborted. Results that come while `send` waits are left
   * out, except for the last one.
   * @throws what the query or `send` throws
   */
  async follow(identity: Identity, left: AbortSignal, send: (line: Buffer) => Promise<void>) {
    const subscriber = new Subscriber(identity);
    const wake = (): void => subscriber.wake?.();
    let sentDigest: string | undefined;
    left.addEventListener('abort', wake);
    this.#subscribers.add(subscriber);
    try {
      void this.#admit(subscriber);
      while (!left.aborted) {
        const latest = this.#latest;
        if (latest && latest.run >= subscriber.firstRun && latest.digest !== sentDigest) {
          sentDigest = latest.digest;
          await send(latest.line);
        } else if (subscriber.failure !== undefined) throw subscriber.failure.error;
        else {
          await new Promise<void>((resolve) => {
            subscriber.wake = resolve;
          });
        }
      }
    } finally {
      left.removeEventListener('abort', wake);
      this.#remove(subscriber);
    }
  }

  giveWay(): void {
    this.#latest = undefined;
    this.#end({ error: DqliteError.of('clientMemoryFull') });
  }

  /** A new client may have written, or seen a result on another server, just before. Its first result must not be older. */
  async #admit(subscriber: Subscriber): Promise<void> {
    const runs = this.#runs;
    subscriber.firstRun = runs + 1;
    if (runs === 0) return;
    while (!(await this.#deps.contact.confirm())) {
      await pause(POLL_MS, undefined, { ref: false });
      if (this.#runs > runs || !this.#subscribers.has(subscriber)) return;
    }
    await this.#running;
    await this.#watch.look();
    if (!this.#isWatched) return;
    subscriber.firstRun = runs;
    subscriber.wake?.();
  }

  async #keepCurrent(): Promise<void> {
    const { intervalMs, queue } = this.#deps;
    while (!this.ended.aborted) {
      const { changed, restMs } = await queue.add(() => {
        const running = this.#run();
        this.#running = running.catch(() => {});
        return running;
      });
      await pause(Math.max(intervalMs, restMs), undefined, { ref: false });
      await changed;
    }
  }

  /** Runs the query, and tells the clients. `changed` resolves when the result may be another one. */
  async #run(): Promise<{ changed?: Promise<void>; restMs: number }> {
    if (this.ended.aborted) return { restMs: 0 };
    const { checkSize, counts, runner } = this.#deps;
    const run = ++this.#runs;
    counts.runs++;
    const startedAt = performance.now();
    const mark = this.#watch.mark();
    const line = new ResultLine(this.#select.format, (bytes) => {
      checkSize(bytes);
      this.#hold(bytes);
    });
    const pages = await runner.here(this.#select, line, this.ended);
    if (pages === undefined && !(await this.#runAnywhere(line))) return { restMs: 0 };
    this.#latest = { ...(await line.end()), run, at: performance.now() };
    this.#hold(0);
    for (const { wake } of this.#subscribers) wake?.();
    if (pages === undefined) return { restMs: POLL_MS };
    // A long query rests for as long as it has run.
    return { changed: this.#untilChanged(mark, pages), restMs: performance.now() - startedAt };
  }

  /** The leader runs the query for one of the clients. False: it has refused that client, and may take the next one. */
  async #runAnywhere(line: ResultLine): Promise<boolean> {
    const [subscriber] = this.#subscribers;
    if (subscriber === undefined || this.ended.aborted) return false;
    try {
      line.restart();
      await this.#deps.runner.anywhere(this.#select, subscriber.identity, line, this.ended);
      return true;
    } catch (error) {
      if (!(error instanceof DqliteError && accessWires.includes(error.wire))) throw error;
      subscriber.failure = { error };
      subscriber.wake?.();
      this.#remove(subscriber);
      return false;
    }
  }

  #untilChanged(mark: Mark, pages: ReadPages): Promise<void> {
    if (this.ended.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const onChange = (): void => {
        this.#isWatched = false;
        this.#watch.delete(dependency);
        this.ended.removeEventListener('abort', onChange);
        resolve();
      };
      const dependency = { mark, pages, readsSize: sizeFunctions.test(this.#select.sql), onChange };
      this.#isWatched = true;
      this.ended.addEventListener('abort', onChange);
      this.#watch.add(dependency);
    });
  }

  /** Counts the latest result, and `bytes` of the next one. */
  #hold(bytes: number): void {
    if (!this.ended.aborted) this.memory.hold((this.#latest?.line.length ?? 0) + bytes);
  }

  #remove(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber);
    if (this.#subscribers.size === 0) this.#end(undefined);
  }

  #end(failure: Subscriber['failure']): void {
    if (this.ended.aborted) return;
    this.memory.hold(0);
    this.#deps.clientMemory.delete(this);
    this.#ending.abort();
    for (const subscriber of this.#subscribers) {
      subscriber.failure = failure;
      subscriber.wake?.();
    }
  }
}
