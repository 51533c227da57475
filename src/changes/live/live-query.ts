import { setTimeout as pause } from 'node:timers/promises';
import { DqliteError, errorTable } from '../../base/errors.ts';
import type { Lifetime } from '../../base/lifetime.ts';
import { isRefusal } from '../../frontends/forwarding/outcomes.ts';
import type { Ran, RowsReader } from '../../frontends/forwarding/wire-session.ts';
import type { Identity } from '../../gateway/access/access.ts';
import { clockPage } from '../../vfs/versions/touched-pages.ts';
import { type ClusterContact, staleAfterMs } from './cluster-contact.ts';
import { type LiveMemory, LiveMemoryFull, LiveShare, maxShareBytes } from './live-memory.ts';
import type { Pacer } from './pacer.ts';
import type { Mark, PageWatcher, ReadPages } from './page-watcher.ts';
import type { QueryRun, QueryRunner, Select } from './query-runner.ts';
import { type Recipient, ResultCache, type Update } from './result-cache.ts';
import { type ResultFormat, ResultLine } from './result-line.ts';
import type { RunQueue, Slot } from './run-queue.ts';

/** The query and result format that a client subscribes to. */
export interface LiveSelect extends Select {
  readonly format: ResultFormat;
}

/** A client that subscribes to a live query. */
export interface LiveClient {
  readonly identity: Identity;
  /** Whether the client requested `format=patch`. If so, the query's format must be `typed`. */
  readonly takesPatches: boolean;
  /** Aborted when the client disconnects. */
  readonly left: AbortSignal;
  /** Resolves once `line` is no longer in use and the client is ready for the next one. */
  send(line: Buffer): Promise<void>;
}

export interface LiveQueryDependencies {
  readonly contact: ClusterContact;
  /** Counts the runs, for the metrics. */
  readonly counts: { runs: number };
  /** The value of --live-interval. */
  readonly intervalMs: number;
  /** @throws if `bytes` exceeds the size limit for a result */
  readonly checkSize: (bytes: number) => void;
  readonly memory: LiveMemory;
  readonly pacer: Pacer;
  readonly queue: RunQueue;
  readonly runner: QueryRunner;
}

/**
 * The memory reserved for a running query, as a multiple of its result size. A result briefly
 * occupies twice its size while its chunks are concatenated.
 */
const copiesWhileRunning = 2;

/** The largest result that a query can produce under this value of --max-live-memory. */
export function maxResultBytes(maxMemoryBytes: number): number {
  return Math.floor(maxShareBytes(maxMemoryBytes) / copiesWhileRunning);
}

/**
 * The polling interval for a query that this server has to forward to the leader, and whose pages
 * it therefore cannot watch for changes.
 */
const pollMs = 250;

/** How often a query that reads the current time is rerun, even if nothing is written. */
const clockPollMs = 1000;

/** A run counts as heavy once it exceeds this result size or this duration. */
const heavyBytes = 64 * 1024;
const heavyMs = 1000;

/** Table-valued functions whose results depend on the database's size. */
const sizeFunctions = /pragma_(page|freelist)_count|dbstat|dbpage/i;

const accessErrorCodes: readonly number[] = [
  errorTable.mayNotOpen.wire,
  errorTable.mayOnlyRead.wire,
];

/** Ends the queries of a database that has been dropped. */
export class DatabaseDropped extends Error {
  override readonly message = 'the database was dropped';
}

/** Ends the queries of a server that has skipped log entries, which may have included a drop. */
export class DropNotRuledOut extends Error {
  override readonly message =
    'the database may have been dropped and created again: subscribe again';
}

/** When to rerun a query: after waiting for `restMs`, and not before `changed` resolves. */
interface NextRun {
  readonly changed?: Promise<void>;
  readonly restMs: number;
}

/** The delivery state of one client. */
class Subscriber implements Recipient {
  readonly identity: Identity;
  readonly takesPatches: boolean;
  digest: string | undefined;
  /**
   * The number of the query's earliest run whose result is recent enough to send to this client.
   */
  firstRun = Number.POSITIVE_INFINITY;
  failure: { readonly error: unknown } | undefined;
  wake: (() => void) | undefined;

  constructor({ identity, takesPatches }: LiveClient) {
    this.identity = identity;
    this.takesPatches = takesPatches;
  }
}

/** A query and its subscribers. The query reruns whenever a page that it read changes. */
export class LiveQuery {
  /** Aborted when the last client leaves or the query fails. */
  readonly ended: AbortSignal;
  readonly #select: LiveSelect;
  readonly #watch: PageWatcher;
  readonly #deps: LiveQueryDependencies;
  readonly #subscribers = new Set<Subscriber>();
  readonly #cache: ResultCache;
  readonly #ending = new AbortController();
  /** The number of runs started so far. */
  #runs = 0;
  /** Settles when the most recently started run finishes. */
  #running: Promise<unknown> = Promise.resolve();
  /** Aborts the run in progress. */
  #stopRun: AbortController | undefined;
  #latest: { readonly digest: string; readonly run: number; readonly at: number } | undefined;
  /** The database that gave the latest result on this server. */
  #lifetime: Lifetime | undefined;
  /** A log index at which the database of the latest result had its name, if it existed. */
  #seenAt: number | undefined;
  #isHeavy = false;
  /**
   * Triggers a rerun. Set only while none of the pages read by the latest run is known to have
   * changed.
   */
  #invalidate: (() => void) | undefined;

  constructor(select: LiveSelect, watch: PageWatcher, deps: LiveQueryDependencies) {
    this.#select = select;
    this.#watch = watch;
    this.#deps = deps;
    this.#cache = new ResultCache(deps.memory, deps.pacer, this.#subscribers);
    this.ended = this.#ending.signal;
    this.#keepCurrent().catch((error: unknown) => this.#end({ error }));
  }

  /**
   * Whether the result can be trusted to be up to date. That is the case if, within the last
   * `staleAfterMs`, either the query has run or this server has confirmed that it is still
   * receiving all commits.
   */
  get isCurrent(): boolean {
    const at = Math.max(this.#deps.contact.confirmedAt, this.#latest?.at ?? -staleAfterMs);
    return performance.now() - at < staleAfterMs;
  }

  /** True if the query is about to end, because it must not run on the next database of that name. */
  get isOutdated(): boolean {
    return this.#lifetime?.endedBy !== undefined;
  }

  /**
   * Sends the current result to the client, and then every changed result until the client
   * disconnects. A slow client may skip intermediate results, but always receives the latest one.
   * @throws LiveMemoryFull, or any error from the query or from `send`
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
        // Send in a separate method, so that no local variable here refers to a result. A suspended
        // async function keeps its local variables alive, which would pin the result in memory
        // while the client waits.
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

  /** Sends the subscriber's next line. Returns undefined if there is nothing to send yet. */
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

  /**
   * Determines which run may provide a new subscriber's first result. The client may have just
   * written, or seen a result on another server, and its first result must be at least that recent.
   */
  async #admit(subscriber: Subscriber): Promise<void> {
    const runs = this.#runs;
    subscriber.firstRun = runs + 1;
    if (runs === 0) return;
    while (!(await this.#deps.contact.confirm())) {
      await pause(pollMs, undefined, { ref: false });
      if (this.#runs > runs || !this.#subscribers.has(subscriber)) return;
    }
    await this.#running;
    await this.#watch.checkForChanges();
    if (this.#invalidate === undefined) return;
    subscriber.firstRun = runs;
    subscriber.wake?.();
  }

  async #keepCurrent(): Promise<void> {
    const { intervalMs, queue } = this.#deps;
    while (!this.ended.aborted) {
      // Queue by database and by whether the query is new, so that a flood of new queries delays
      // neither established queries nor other databases.
      const group = `${this.#latest === undefined ? 'new' : 'served'} ${this.#select.database}`;
      const cost = { isHeavy: this.#isHeavy, isUntried: this.#runs === 0 };
      const slot = await queue.take({ group, ...cost, signal: this.ended });
      const running = this.#runIn(slot).finally(() => slot.release());
      this.#running = running.catch(() => {});
      const next = await running;
      if (next === undefined) continue;
      await pause(Math.max(intervalMs, next.restMs), undefined, { ref: false });
      await next.changed;
    }
  }

  /**
   * Runs the query in `slot`. Returns undefined if the run was aborted because it turned out to be
   * heavy and must be requeued.
   */
  async #runIn(slot: Slot): Promise<NextRun | undefined> {
    if (this.ended.aborted) return undefined;
    const stop = new AbortController();
    const onHeavy = (): void => {
      this.#isHeavy = true;
      if (!slot.becomeHeavy()) stop.abort();
    };
    const timer = setTimeout(onHeavy, heavyMs).unref();
    this.#isHeavy = false;
    this.#stopRun = stop;
    try {
      return await this.#run(stop.signal, onHeavy);
    } catch (error) {
      this.#checkLifetime();
      // If the query could not reach a leader, fail the queued queries too. Otherwise each of them
      // would in turn wait for a leader and time out.
      if (isRefusal(error)) this.#deps.queue.failWaiting(error);
      else if (stop.signal.aborted) return undefined;
      throw error;
    } finally {
      clearTimeout(timer);
      this.#stopRun = undefined;
    }
  }

  /** Runs the query once and notifies the subscribers. */
  async #run(stop: AbortSignal, onHeavy: () => void): Promise<NextRun> {
    const { checkSize, counts, memory, pacer, runner } = this.#deps;
    this.#checkLifetime();
    const run = ++this.#runs;
    counts.runs++;
    const startedAt = performance.now();
    const mark = this.#watch.mark();
    const share = new LiveShare(memory);
    let patch: Update | undefined;
    try {
      const line = new ResultLine(this.#select.format, pacer, (bytes) => {
        checkSize(bytes);
        if (bytes > heavyBytes) onHeavy();
        stop.throwIfAborted();
        if (!share.resize(copiesWhileRunning * bytes)) throw new LiveMemoryFull();
      });
      const done =
        (await runner.runLocally(this.#select, line, stop)) ??
        (await this.#runOnLeader(line, stop));
      if (done === undefined) return { restMs: 0 };
      const { pages, ran } = done;
      this.#checkLifetime();
      this.#checkSameDatabase(ran);
      if (pages !== undefined) this.#lifetime = this.#watch.lifetime;
      const result = await line.end();
      share.resize(result.line.length);
      patch = await this.#cache.patchTo(result);
      this.ended.throwIfAborted();
      this.#cache.put({ ...result, share }, patch);
      this.#latest = { digest: result.digest, run, at: performance.now() };
      for (const { wake } of this.#subscribers) wake?.();
      if (pages === undefined) return { restMs: pollMs };
      // Throttle slow queries by waiting at least as long as the run took.
      return { changed: this.#untilChanged(mark, pages), restMs: performance.now() - startedAt };
    } finally {
      share.release();
      patch?.share.release();
    }
  }

  #checkLifetime(): void {
    if (!this.isOutdated) return;
    throw this.#lifetime?.endedBy === 'drop' ? new DatabaseDropped() : new DropNotRuledOut();
  }

  /** A run on the leader may show a drop that this server has not applied. */
  #checkSameDatabase({ index, since }: Ran): void {
    if (this.#seenAt !== undefined && since === 0) throw new DatabaseDropped();
    if (this.#seenAt !== undefined && (since ?? 0) > this.#seenAt) throw new DropNotRuledOut();
    if (since !== 0) this.#seenAt = index;
  }

  /**
   * Runs the query on the leader, with the identity of one subscriber. Returns undefined if the leader
   * denies that subscriber access, so that the caller can retry with the next one.
   */
  async #runOnLeader(reader: RowsReader, stop: AbortSignal): Promise<QueryRun | undefined> {
    const [subscriber] = this.#subscribers;
    stop.throwIfAborted();
    if (subscriber === undefined) return undefined;
    try {
      reader.restart();
      return await this.#deps.runner.runOnLeader(this.#select, subscriber.identity, reader, stop);
    } catch (error) {
      if (!(error instanceof DqliteError && accessErrorCodes.includes(error.wire))) throw error;
      subscriber.failure = { error };
      subscriber.wake?.();
      this.#remove(subscriber);
      return undefined;
    }
  }

  #untilChanged(mark: Mark, pages: ReadPages): Promise<void> {
    return new Promise((resolve) => {
      const onChange = (): void => {
        clearTimeout(timer);
        this.#invalidate = undefined;
        this.#watch.delete(dependency);
        resolve();
      };
      const timer = pages.has(clockPage) ? setTimeout(onChange, clockPollMs).unref() : undefined;
      const dependency = { mark, pages, readsSize: sizeFunctions.test(this.#select.sql), onChange };
      this.#invalidate = onChange;
      this.#watch.add(dependency);
    });
  }

  #remove(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber);
    if (this.#subscribers.size > 0) return;
    this.#end(undefined);
    // Evict the cached result only here, rather than as soon as the query ends (`#end`). If the
    // query fails, slow clients must still receive its last result before the error.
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
