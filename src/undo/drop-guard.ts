import { Databases } from '../admin/databases.ts';
import type { LeaderAccess } from '../admin/leader-access.ts';
import { LeaderLog } from '../admin/leader-log.ts';
import { holderOf } from '../archive/format/holder.ts';
import { textOf } from '../archive/format/names.ts';
import { type BlindSpot, Lifetimes, type LifetimesSource } from '../archive/restore/lifetimes.ts';
import type { Boundary } from '../archive/restore/timeline-scan.ts';
import { UsageError } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { textOfId } from './commit-id.ts';
import { type Followed, LaterCommits, type Leader } from './later-commits.ts';

/** The state that is to be written into the live database of the same name. */
export interface GuardedState extends Pick<LifetimesSource, 'after' | 'archive' | 'onRead'> {
  readonly database: string;
}

/**
 * Keeps the archived data of a database out of a later one that has its name. The archive must show
 * that there was no drop between the archived state and the end of the leader's log.
 */
export class DropGuard {
  readonly #state: GuardedState;
  readonly #lifetimes: Lifetimes;
  readonly #later = new LaterCommits((index) => this.#follow(index));
  #hasSeenDatabase = false;
  /** The drop that ends the archived lifetime, or the gap that may hide one. */
  #found: Boundary | BlindSpot | undefined;

  constructor(state: GuardedState) {
    this.#state = state;
    this.#lifetimes = new Lifetimes({
      ...state,
      name: nameOfText(state.database),
      clock: nodeClock,
    });
  }

  /**
   * Returns false if no database has the name, and true if the archived one still does. Each call
   * reads only what the last one has not.
   * @throws UsageError if another one has it, or may have it
   */
  async check(leader: LeaderAccess): Promise<boolean> {
    if (!(await this.#findsDatabase(leader))) return false;
    await leader.withRetries(() =>
      this.#later.catchUp(new LeaderLog(leader, this.#state.database)),
    );
    this.#refuseIfBehind();
    return true;
  }

  /** Returns true if the name has a database, and the archive shows that it is a later one. */
  async showsDrop(leader: LeaderAccess): Promise<boolean> {
    await this.check(leader).catch(() => {});
    return this.#found?.kind === 'dropped';
  }

  /**
   * Like `check`, for a caller that holds the write lock, which a drop would need. Returns false if
   * the caller must release the lock, call `check` and try again.
   */
  async checkLocked(leader: LeaderAccess, log: Leader): Promise<boolean> {
    if (!this.#hasSeenDatabase) return !(await this.#findsDatabase(leader));
    const hasRead = await this.#later.readLocked(log);
    this.#refuseIfBehind();
    return hasRead;
  }

  async #findsDatabase(leader: LeaderAccess): Promise<boolean> {
    if (this.#hasSeenDatabase) return true;
    const { archive, database } = this.#state;
    if (!(await new Databases(leader).exists(database))) return false;
    const own = (await new LeaderLog(leader, database).lineage())?.archive ?? archive.cluster;
    if (own !== archive.cluster) throw this.#uncertain('it belongs to another cluster');
    this.#hasSeenDatabase = true;
    return true;
  }

  async #follow(index: Index | undefined): Promise<Followed> {
    if (index === undefined) throw this.#uncertain('the leader runs C dqlite');
    this.#found ??= await this.#lifetimes.next(index);
    const found = this.#found;
    if (found?.kind === 'unknown') throw this.#uncertain(found.cause);
    if (found !== undefined) {
      throw new UsageError(
        `nothing was changed, because the database "${this.#state.database}" that had this data was dropped or renamed at ${textOf(found.timeMs)} (commit ${textOfId(found)}), and its name may have another owner now: if today's database should get the data, add --across-drop`,
      );
    }
    const reached = this.#lifetimes.position.index;
    const holder = reached < index ? await holderOf(this.#state.archive) : undefined;
    return { index: reached, renewal: holder?.renewal };
  }

  #refuseIfBehind(): void {
    if (!this.#later.isComplete) throw this.#uncertain("it lacks the cluster's latest writes");
  }

  #uncertain(cause: string): UsageError {
    return new UsageError(
      `nothing was changed: the archive cannot show that the database "${this.#state.database}" has not been dropped and created again since, because ${cause}. If today's database should get the data, add --across-drop`,
    );
  }
}
