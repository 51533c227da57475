import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import { TurnQuota } from '../../base/next-turn.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Image } from '../../vfs/versions/image.ts';
import { type DatabaseDigest, digestOf, type ServerDigests } from '../format/page-digests.ts';

/**
 * Limits the average rate at which databases are read to compute their digests. 500 bytes per
 * millisecond is about 2 GB per hour.
 */
const bytesPerMs = 500;
/** The number of pages hashed per event loop iteration. This many take less than a millisecond. */
const pagesPerTurn = 128;

/** Computes digests of this server's live databases, for the archive. */
export class DatabaseDigests {
  readonly #machine: SqlStateMachine;
  readonly #clock: Clock;
  readonly #quota: TurnQuota;
  readonly #signal: AbortSignal;
  #lastAt: Instant;

  /** @param signal aborted when the server stops */
  constructor(machine: SqlStateMachine, clock: Clock, signal: AbortSignal) {
    this.#machine = machine;
    this.#clock = clock;
    this.#quota = new TurnQuota(clock, pagesPerTurn);
    this.#signal = signal;
    this.#lastAt = clock.now();
  }

  /**
   * Returns undefined if the rate limit doesn't allow another digest yet, or if the databases
   * cannot be read right now.
   */
  async take(): Promise<ServerDigests | undefined> {
    const { appliedIndex, restoring, stopped } = this.#machine;
    if (restoring || stopped !== undefined || this.#signal.aborted) return undefined;
    const cut = this.#machine.cut();
    try {
      const pages = cut.databases.reduce((sum, { committed }) => sum + committed.pageCount, 0);
      if (this.#clock.now() - this.#lastAt < (pages * pageBytes) / bytesPerMs) return undefined;
      this.#lastAt = this.#clock.now();
      const digests: DatabaseDigest[] = [];
      for (const database of cut.databases) {
        const image = cut.imageOf(database);
        const digest = digestOf(database.name, image.pageCount, this.#chunksOf(image));
        digests.push(await digest.finally(() => image.release()));
      }
      return { index: appliedIndex, databases: digests };
    } finally {
      cut.release();
    }
  }

  /**
   * Yields the pages in chunks. The buffer is reused, so each chunk is valid only until the next
   * one.
   */
  async *#chunksOf(image: Image): AsyncGenerator<Uint8Array> {
    const chunk = Buffer.alloc(Math.min(pagesPerTurn, image.pageCount) * pageBytes);
    for (let first = 1; first <= image.pageCount; first += pagesPerTurn) {
      this.#signal.throwIfAborted();
      const length = Math.min(pagesPerTurn, image.pageCount - first + 1);
      await image.copyPages(
        Array.from({ length }, (_, at) => first + at),
        chunk,
        0,
      );
      yield chunk.subarray(0, length * pageBytes);
      await this.#quota.spend(length);
    }
  }
}
