import { setTimeout as pause } from 'node:timers/promises';
import { DqliteError, errorTable } from '../base/errors.ts';
import type { Identity } from '../gateway/ports/access.ts';
import { isRefusal } from '../sessions/outcomes.ts';
import type { RowsReader } from '../sessions/wire-session.ts';
import { type ClusterContact, DOUBT_MS } from './cluster-contact.ts';
import { type LiveMemory, LiveMemoryFull, LiveShare, largestShareBytes } from './live-memory.ts';
import type { Pacer } from './pacer.ts';
import type { Mark, PageWatch, ReadPages } from './page-watch.ts';
import type { QueryRunner, Select } from './query-runner.ts';
import { type Recipient, ResultCache, type Update } from './result-cache.ts';
import { type ResultFormat, ResultLine } from './result-line.ts';
import type { RunQueue, Slot } from './run-queue.ts';

/** What a client subscribes to. */
export interface LiveSelect extends Select {
  readonly format: ResultFormat;
}

/** One client of a live query. */
export interface LiveClient {
  readonly identity: Identity;
  /** The client wants `format=patch`. The format of the query must then be `typed`. */
  readonly takesPatches: boolean;
  /** Aborted when the client has left. */
  readonly left: AbortSignal;
  /** Resolves when the line is no longer needed, and there is room for the next one. */
  send(line: Buffer): Promise<void>;
}

/** The dependencies of `LiveQuery`. */
export interface LiveQueryDependencies {
  readonly contact: ClusterContact;
  /** Counts the runs, for the metrics. */
  readonly counts: { runs: number };
  /** The value of --live-interval. */
  readonly intervalMs: number;
  /** @throws when a result may not have so many bytes */
  readonly checkSize: (bytes: number) => void;
  readonly memory: LiveMemory;
  readonly pacer: Pacer;
  readonly queue: RunQueue;
  readonly runner: QueryRunner;
}

/** A result is in memory twice while its pieces are joined. */
const COPIES_WHILE_RUNNING = 2;

/** The largest result that a query can produce under this value of --max-live-memory. */
export function largestResultBytes(maxMemoryBytes: number): number {
  return Math.floor(largestShareBytes(maxMemoryBytes) / COPIES_WHILE_RUNNING);
}

/** A server that cannot run a query itself does not see its pages, and asks the leader again after this time. */
const POLL_MS = 250;

/** A run is heavy when its result grows beyond this size, or when it takes longer than this. */
const HEAVY_BYTES = 64 * 1024;
const HEAVY_MS = 1000;

/** Table-valued functions that show the size of a database. */
const sizeFunctions = /pragma_(page|freelist)_count|dbstat|dbpage/i;

const accessWires: readonly number[] = [errorTable.mayNotOpen.wire, errorTable.mayOnlyRead.wire];

/** Tells when a query has to run next: after the rest, and not before `changed` has resolved. */
interface NextRun {
  readonly changed?: Promise<void>;
  readonly restMs: number;
}

/** The state of one client. */
class Subscriber implements Recipient {
  readonly identity: Identity;
  readonly takesPatches: boolean;
  digest: string | undefined;
  /** The first run whose result is new enough for this client. */
  firstRun = Number.POSITIVE_INFINITY;
  failure: { readonly error: unknown } | undefined;
  wake: (() => void) | undefined;

  constructor({ identity, takesPatches }: LiveClient) {
    this.identity = identity;
    this.takesPatches = takesPatches;
  }
}

/** One query, which runs again when its pages have changed, and all clients that get its results. */
export class LiveQuery {
  /** Aborted when the last client has left, or the query has failed. */
  readonly ended: AbortSignal;
  readonly #select: LiveSelect;
  readonly #watch: PageWatch;
  readonly #deps: LiveQueryDependencies;
  readonly #subscribers = new Set<Subscriber>();
  readonly #cache: ResultCache;
  readonly #ending = new AbortController();
  /** How many runs have begun. */
  #runs = 0;
  /** Settles at the end of the last run that has begun. */
  #running: Promise<unknown> = Promise.resolve();
  /** Stops the run that is under way. */
  #stopRun: AbortController | undefined;
  #latest: { readonly digest: string; readonly run: number; readonly at: number } | undefined;
  #isHeavy = false;
  /** Is set while no page of the latest result is known to have changed. Calling it makes the query run again. */
  #invalidate: (() => void) | undefined;

  constructor(select: LiveSelect, watch: PageWatch, deps: LiveQueryDependencies) {
    this.#select = select;
    this.#watch = watch;
    this.#deps = deps;
    this.#cache = new ResultCache(deps.memory, deps.pacer, this.#subscribers);
    this.ended = this.#ending.signal;
    this.#keepCurrent().catch((error: unknown) => this.#end({ error }));
  }

  /** This server would have heard of a change. */
  get isCurrent(): boolean {
    const at = Math.max(this.#deps.contact.confirmedAt, this.#latest?.at ?? -DOUBT_MS);
    return performance.now() - at < DOUBT_MS;
  }

  /**
   * Sends the client the present result, and then each other one, until it has left. A slow client
   * may miss results, but never the last one.
   * @throws what the query or `send` throws, or LiveMemoryFull
   */
  async follow(client: LiveClient): Promise<void> {
    const { left } = client;
    const subscriber = new Subscriber(client);
    const wake = (): void => subscriber.wake?.();
    left.addEventListener('abort', wake);
    this.#subscribers.add(subscriber);
    try {
      void this.#admit(subscriber);
      while (!left.aborted) {
        // A suspended function keeps its variables alive, so no line may be held in one here.
        const sending = this.#sendNext(subscriber, client);
        if (sending !== undefined) await sending;
        else if (subscriber.failure !== undefined) throw subscriber.failure.error;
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

  /** Returns undefined if there is nothing to send at present. */
  #sendNext(subscriber: Subscriber, client: LiveClient): Promise<void> | undefined {
    const latest = this.#latest;
    if (latest === undefined || latest.run < subscriber.firstRun) return undefined;
    if (latest.digest === subscriber.digest) return undefined;
    const update = this.#cache.nextFor(subscriber);
    if (update === undefined) {
      this.#invalidate?.();
      return undefined;
    }
    const { digest, line, share } = update;
    subscriber.digest = digest;
    share.retain();
    return client.send(line).finally(() => share.release());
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
    if (this.#invalidate === undefined) return;
    subscriber.firstRun = runs;
    subscriber.wake?.();
  }

  async #keepCurrent(): Promise<void> {
    const { intervalMs, queue } = this.#deps;
    while (!this.ended.aborted) {
      // A flood of new queries must delay neither those that are being served, nor other databases.
      const group = `${this.#latest === undefined ? 'new' : 'served'} ${this.#select.database}`;
      const slot = await queue.take({ group, isHeavy: this.#isHeavy, signal: this.ended });
      const running = this.#runIn(slot).finally(() => slot.release());
      this.#running = running.catch(() => {});
      const next = await running;
      if (next === undefined) continue;
      await pause(Math.max(intervalMs, next.restMs), undefined, { ref: false });
      await next.changed;
    }
  }

  /** Returns undefined if the run was given up, because it is heavy and has to wait for its turn. */
  async #runIn(slot: Slot): Promise<NextRun | undefined> {
    if (this.ended.aborted) return undefined;
    const stop = new AbortController();
    const onHeavy = (): void => {
      this.#isHeavy = true;
      if (!slot.becomeHeavy()) stop.abort();
    };
    const timer = setTimeout(onHeavy, HEAVY_MS).unref();
    this.#isHeavy = false;
    this.#stopRun = stop;
    try {
      return await this.#run(stop.signal, onHeavy);
    } catch (error) {
      // Otherwise the queued queries would wait for a leader one after the other.
      if (isRefusal(error)) this.#deps.queue.failWaiting(error);
      else if (stop.signal.aborted) return undefined;
      throw error;
    } finally {
      clearTimeout(timer);
      this.#stopRun = undefined;
    }
  }

  /** Runs the query, and tells the clients. */
  async #run(stop: AbortSignal, onHeavy: () => void): Promise<NextRun> {
    const { checkSize, counts, memory, pacer, runner } = this.#deps;
    const run = ++this.#runs;
    counts.runs++;
    const startedAt = performance.now();
    const mark = this.#watch.mark();
    const share = new LiveShare(memory);
    let patch: Update | undefined;
    try {
      const line = new ResultLine(this.#select.format, pacer, (bytes) => {
        checkSize(bytes);
        if (bytes > HEAVY_BYTES) onHeavy();
        stop.throwIfAborted();
        if (!share.resize(COPIES_WHILE_RUNNING * bytes)) throw new LiveMemoryFull();
      });
      const pages = await runner.here(this.#select, line, stop);
      if (pages === undefined && !(await this.#runAnywhere(line, stop))) return { restMs: 0 };
      const result = await line.end();
      share.resize(result.line.length);
      patch = await this.#cache.patchTo(result);
      this.ended.throwIfAborted();
      this.#cache.put({ ...result, share }, patch);
      this.#latest = { digest: result.digest, run, at: performance.now() };
      for (const { wake } of this.#subscribers) wake?.();
      if (pages === undefined) return { restMs: POLL_MS };
      // A long query rests for as long as it has run.
      return { changed: this.#untilChanged(mark, pages), restMs: performance.now() - startedAt };
    } finally {
      share.release();
      patch?.share.release();
    }
  }

  /** The leader runs the query for one of the clients. False: it has refused that client, and may take the next one. */
  async #runAnywhere(reader: RowsReader, stop: AbortSignal): Promise<boolean> {
    const [subscriber] = this.#subscribers;
    stop.throwIfAborted();
    if (subscriber === undefined) return false;
    try {
      reader.restart();
      await this.#deps.runner.anywhere(this.#select, subscriber.identity, reader, stop);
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
    return new Promise((resolve) => {
      const onChange = (): void => {
        this.#invalidate = undefined;
        this.#watch.delete(dependency);
        resolve();
      };
      const dependency = { mark, pages, readsSize: sizeFunctions.test(this.#select.sql), onChange };
      this.#invalidate = onChange;
      this.#watch.add(dependency);
    });
  }

  #remove(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber);
    if (this.#subscribers.size > 0) return;
    this.#end(undefined);
    // The result outlives a failure, because slow clients still get it before the error.
    this.#cache.evict();
  }

  #end(failure: Subscriber['failure']): void {
    if (this.ended.aborted) return;
    this.#ending.abort();
    this.#stopRun?.abort();
    this.#invalidate?.();
    for (const subscriber of this.#subscribers) {
      subscriber.failure = failure;
      subscriber.wake?.();
    }
  }
}
