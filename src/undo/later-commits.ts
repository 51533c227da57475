import { setTimeout as pause } from 'node:timers/promises';
import type { LeaderLog } from '../admin/leader-log.ts';
import type { Index } from '../base/ids.ts';

/** The current end of the archive. */
export interface Followed {
  readonly index: Index;
  /** If the archive is behind, its `Holder.renewal`, which changes as long as it has a writer. */
  readonly renewal?: number | undefined;
}

/** Reads the archive up to an index of the leader's log. Returns undefined if it never gets there. */
type Follow = (index: Index | undefined) => Promise<Followed | undefined>;

/** How long to wait for an archive that does not grow, before the reader gives up. */
export interface Patience {
  /** The wait for an archive that seems to have no writer, such as a copy. */
  readonly abandonedMs: number;
  /** The wait for an archive that is only lagging. */
  readonly stalledMs: number;
  /** The wait under the write lock in each attempt, well below the default busy timeout. */
  readonly lockedMs: number;
  readonly lockedAttempts: number;
}

const defaultPatience: Patience = {
  abandonedMs: 15_000,
  stalledMs: 60_000,
  lockedMs: 2000,
  lockedAttempts: 10,
};

const pollMs = 50;
/** Commits arrive while the archive is read, so it is read again until that takes no longer. */
const shortRoundMs = 500;
const maxRounds = 4;

/** The questions that tell whether the archive has caught up. */
export type Leader = Pick<LeaderLog, 'lastIndex' | 'flushArchive'>;

/** Reads the commits that follow a range from the archive, up to the end of the leader's log. */
export class LaterCommits {
  /** False if some commits have not reached the archive, so that only the live rows reveal them. */
  isComplete = true;
  readonly #follow: Follow;
  readonly #patience: Patience;
  #lockedFailures = 0;

  constructor(follow: Follow, patience = defaultPatience) {
    this.#follow = follow;
    this.#patience = patience;
  }

  /** Leaves as little as possible for `readLocked`. */
  async catchUp(leader: Leader): Promise<void> {
    const { abandonedMs, stalledMs } = this.#patience;
    for (let round = 0; round < maxRounds; round++) {
      const startedAt = performance.now();
      for await (const { grewAt, isWritten } of this.#whileBehind(leader)) {
        this.isComplete = performance.now() - grewAt < (isWritten ? stalledMs : abandonedMs);
      }
      if (performance.now() - startedAt < shortRoundMs) return;
    }
  }

  /** Returns false if the caller must release the write lock, catch up and try again. */
  async readLocked(leader: Leader): Promise<boolean> {
    const { lockedAttempts, lockedMs } = this.#patience;
    const deadline = performance.now() + lockedMs;
    for await (const _ of this.#whileBehind(leader)) {
      if (performance.now() < deadline) continue;
      if (++this.#lockedFailures < lockedAttempts) return false;
      this.isComplete = false;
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
