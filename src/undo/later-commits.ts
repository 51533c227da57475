import { setTimeout as pause } from 'node:timers/promises';
import { Failure } from '../base/errors.ts';
import type { Followed, RangeEffect } from './archived-commits.ts';
import type { LeaderSql } from './undo-session.ts';

/** How long to wait for an archive that does not grow. */
export interface Patience {
  /** For an archive that seems to have no writer, such as a copy. The undo then continues. */
  readonly abandonedMs: number;
  /** For an archive that is only lagging. The undo then fails. */
  readonly stalledMs: number;
  /** With the write lock, in each attempt. Only a server that cannot flush needs the longer waits. */
  readonly lockedMs: readonly number[];
}

const defaultPatience: Patience = {
  abandonedMs: 15_000,
  stalledMs: 60_000,
  lockedMs: [2000, 2000, 2000, 4000, 16_000],
};

const pollMs = 50;
/** Commits arrive while the archive is read, so it is read again until that takes no longer. */
const shortRoundMs = 500;
const maxRounds = 4;

type Leader = Pick<LeaderSql, 'lastIndex' | 'flushArchive'>;

/** Reads the commits that follow a range from the archive, up to the end of the leader's log. */
export class LaterCommits {
  /** False if some commits will never reach the archive, so that only the live rows reveal them. */
  isComplete = true;
  readonly #follow: RangeEffect['follow'];
  readonly #mayLag: boolean;
  readonly #patience: Patience;
  #lockedFailures = 0;

  /** @param mayLag whether to go on without an archive that is merely behind */
  constructor(follow: RangeEffect['follow'], mayLag: boolean, patience = defaultPatience) {
    this.#follow = follow;
    this.#mayLag = mayLag;
    this.#patience = patience;
  }

  /**
   * Leaves as little as possible for `readLocked`.
   * @throws Failure if the archive has stalled
   */
  async catchUp(leader: Leader): Promise<void> {
    const { abandonedMs, stalledMs } = this.#patience;
    for (let round = 0; round < maxRounds; round++) {
      const startedAt = performance.now();
      for await (const { grewAt, isWritten } of this.#whileBehind(leader)) {
        const quietMs = performance.now() - grewAt;
        if (!isWritten || this.#mayLag) this.isComplete = quietMs < abandonedMs;
        else if (quietMs >= stalledMs) throw lagging();
      }
      if (performance.now() - startedAt < shortRoundMs) return;
    }
  }

  /**
   * Returns false if the caller must release the write lock, catch up and try again.
   * @throws Failure if that has happened too often
   */
  async readLocked(leader: Leader): Promise<boolean> {
    const { lockedMs } = this.#patience;
    const deadline = performance.now() + (lockedMs[this.#lockedFailures] ?? 0);
    for await (const _ of this.#whileBehind(leader)) {
      if (performance.now() < deadline) continue;
      if (this.#mayLag) this.isComplete = false;
      else if (++this.#lockedFailures >= lockedMs.length) throw lagging();
      else return false;
    }
    return true;
  }

  /** Reads the archive, and yields each time that it has to wait for more. */
  async *#whileBehind(leader: Leader): AsyncGenerator<{ grewAt: number; isWritten: boolean }> {
    const index = await leader.lastIndex();
    let last: Followed | undefined;
    let [grewAt, isRenewed] = [0, false];
    for (; this.isComplete; await pause(pollMs)) {
      const archived = await leader.flushArchive();
      const followed = await this.#follow(index);
      this.isComplete = followed !== undefined;
      if (followed === undefined || index === undefined || followed.index >= index) return;
      if (followed.index !== last?.index) grewAt = performance.now();
      isRenewed ||= last !== undefined && followed.renewal !== last.renewal;
      last = followed;
      yield { grewAt, isWritten: isRenewed || (archived ?? index) < index };
    }
  }
}

function lagging(): Failure {
  return new Failure(
    'nothing was changed, because the archive has not caught up with the latest writes, which the undo could overwrite: see `dqlited status` and try again, or use --sql for a script that compares them by value only',
  );
}
