import type { Persist } from '../../raft/events.ts';
import type { Entry } from '../../raft/types.ts';
import { DiskFullError } from '../errors.ts';
import { entryBytes } from './segment.ts';
import { batchBytesLimit } from './segment-writer.ts';

/** A Raft write, or another operation that must run between writes. */
type Job = {
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
} & ({ readonly write: Persist } | { readonly step: () => Promise<void> });

/**
 * Makes a write durable. `entries` holds the entries to append, from `write` and from the writes
 * grouped with it.
 */
type MakeDurable = (write: Persist, entries: readonly Entry[]) => Promise<void>;

/**
 * Serializes a store's writes, executing one at a time. Writes that arrive in the meantime are
 * queued, and executed together if they only append entries (group commit).
 *
 * The first failure is permanent: the queue rejects every later job with the same error.
 */
export class WriteQueue {
  readonly #makeDurable: MakeDurable;
  readonly #queue: Job[] = [];
  /** The jobs currently being executed. */
  #group: readonly Job[] = [];
  #busy = false;
  #failure: unknown;

  constructor(makeDurable: MakeDurable) {
    this.#makeDurable = makeDurable;
  }

  /** Resolves once the write is durable. */
  persist(write: Persist): Promise<void> {
    return new Promise((resolve, reject) => this.#enqueue({ write, resolve, reject }));
  }

  /** Runs `step` after all writes submitted before this call, and before all later ones. */
  between(step: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => this.#enqueue({ step, resolve, reject }));
  }

  /** Rejects all queued and future jobs, as well as those in progress, which may never complete. */
  fail(error: unknown): void {
    this.#failure ??= error;
    for (const { reject } of [...this.#group, ...this.#queue.splice(0)]) reject(error);
  }

  /** Rejects future jobs only. */
  refuseLater(error: unknown): void {
    this.#failure ??= error;
  }

  /**
   * Awaits `work`, a disk operation that runs outside the queue. If it fails, the queue rejects all
   * future jobs, unless the error only means that the device is full, or `isHarmless` returns true.
   */
  async watch<Result>(work: Promise<Result>, isHarmless = (): boolean => false): Promise<Result> {
    try {
      return await work;
    } catch (error) {
      if (!(error instanceof DiskFullError || isHarmless())) this.refuseLater(error);
      throw error;
    }
  }

  #enqueue(job: Job): void {
    if (this.#failure !== undefined) {
      job.reject(this.#failure);
      return;
    }
    this.#queue.push(job);
    if (!this.#busy) void this.#drain();
  }

  async #drain(): Promise<void> {
    this.#busy = true;
    while (this.#queue.length > 0) {
      const group = this.#queue.splice(0, groupLength(this.#queue));
      this.#group = group;
      try {
        await this.#carryOut(group);
        for (const { resolve } of group) resolve();
      } catch (error) {
        this.fail(error);
      }
    }
    this.#busy = false;
  }

  async #carryOut(group: readonly Job[]): Promise<void> {
    const first = group[0];
    if (first === undefined) return;
    if ('step' in first) return first.step();
    return this.#makeDurable(first.write, entriesOf(group));
  }
}

/**
 * Returns how many jobs at the head of the queue can be executed together. A job that is not a Raft
 * write (a `step`) always runs alone. A write is grouped with the append-only writes that follow
 * it, as long as all their entries fit in one batch.
 */
function groupLength(queue: readonly Job[]): number {
  let sizeBytes = 0;
  for (const [at, job] of queue.entries()) {
    if ('step' in job) return Math.max(at, 1);
    const { vote, snapshot, truncateFrom, append } = job.write;
    const onlyAppends = !vote && !snapshot && truncateFrom === undefined;
    for (const entry of append) sizeBytes += entryBytes(entry);
    if (at > 0 && (!onlyAppends || sizeBytes > batchBytesLimit)) return at;
  }
  return queue.length;
}

function entriesOf(group: readonly Job[]): readonly Entry[] {
  const only = group[0];
  if (group.length === 1 && only && 'write' in only) return only.write.append;
  return group.flatMap((job) => ('write' in job ? job.write.append : []));
}
