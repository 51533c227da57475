import type { Persist } from '../../raft/events.ts';
import type { Entry } from '../../raft/types.ts';
import { DiskFullError } from '../errors.ts';
import { entryBytes } from './segment.ts';
import { batchBytesLimit } from './segment-writer.ts';

/** A write of Raft, or another step that must run between writes. */
type Job = {
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
} & ({ readonly write: Persist } | { readonly step: () => Promise<void> });

/** Makes a write durable. `entries` are the entries to append: those of `write` and of the writes grouped with it. */
type MakeDurable = (write: Persist, entries: readonly Entry[]) => Promise<void>;

/**
 * Puts the writes of a store in order: one is carried out at a time. The writes that arrive meanwhile wait, and are carried
 * out together if they only append entries (group commit).
 *
 * The first failure is final: the queue refuses every later job with the same error.
 */
export class WriteQueue {
  readonly #makeDurable: MakeDurable;
  readonly #queue: Job[] = [];
  /** The jobs that are being carried out. */
  #group: readonly Job[] = [];
  #busy = false;
  #failure: unknown;

  constructor(makeDurable: MakeDurable) {
    this.#makeDurable = makeDurable;
  }

  /** Resolves when the write is durable. */
  persist(write: Persist): Promise<void> {
    return new Promise((resolve, reject) => this.#enqueue({ write, resolve, reject }));
  }

  /** Runs `step` after the writes that were handed in before this call, and before all later writes. */
  between(step: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => this.#enqueue({ step, resolve, reject }));
  }

  /** Refuses every job: the waiting ones, the later ones, and those that are being carried out, which may never end. */
  fail(error: unknown): void {
    this.#failure ??= error;
    for (const { reject } of [...this.#group, ...this.#queue.splice(0)]) reject(error);
  }

  /** Refuses later jobs only. */
  refuseLater(error: unknown): void {
    this.#failure ??= error;
  }

  /** When `work` fails, refuses later jobs, unless the device is full or the failure is harmless. */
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
 * How many jobs from the start of the queue are carried out together. A step is carried out alone. A write takes along the
 * writes behind it that only append entries, as long as all their entries fit into one batch.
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
