import type { ConnectionPool } from './connection-pool.ts';
import { connectToLeader, type ServerList } from './leader.ts';

/**
 * A server that answers nothing for so long may be gone. The watch notices that within twice this
 * time, which is before the other servers can have elected a new leader.
 */
const SILENCE_MS = 500;
/** While the same server leads, the calls are only long ones: the pauses between the questions grow up to this. */
const LONGEST_PAUSE_MS = 30_000;
/** How long the other servers may take to say who leads. */
const QUESTION_MS = 5000;

/**
 * Notices that the leader is gone without a word. When a machine loses its power or its network, no connection ends, and calls would wait for
 * their answers until their deadline. So the client asks the other servers who leads. When it is another one, the connections to the old leader
 * are closed, and their calls go on as after any other loss of the leader.
 */
export class SilenceWatch {
  readonly #pool: ConnectionPool;
  readonly #servers: ServerList;
  #timer: NodeJS.Timeout | undefined;
  #pauseMs = SILENCE_MS;
  #isStopped = false;

  constructor(pool: ConnectionPool, servers: ServerList) {
    this.#pool = pool;
    this.#servers = servers;
    pool.onUse = () => this.#begin();
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  /** Looks once after a while, and again as long as calls run. Calls are too many for a timer each. */
  #begin(): void {
    if (this.#isStopped) return;
    this.#timer ??= setTimeout(() => void this.#look(), this.#pauseMs);
  }

  async #look(): Promise<void> {
    const isSilent = this.#pool.silentMs >= SILENCE_MS;
    this.#pauseMs = isSilent ? Math.min(2 * this.#pauseMs, LONGEST_PAUSE_MS) : SILENCE_MS;
    if (isSilent) await this.#ask();
    this.#timer = undefined;
    if (this.#pool.isBusy) this.#begin();
  }

  async #ask(): Promise<void> {
    try {
      const leader = await connectToLeader(this.#servers, AbortSignal.timeout(QUESTION_MS));
      leader.close();
      this.#pool.closeOthers(leader.address);
    } catch {
      // Nobody leads yet.
    }
  }
}
