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

/** A server that takes longer to answer on a new connection hangs, rather than running a long query. */
const PROBE_MS = 2000;

/**
 * Notices that a server is gone without a word. When a machine loses its power or its network, no
 * connection ends, and calls would wait until their deadline. The watch closes such connections, so
 * that their calls go on as after any other loss of the server.
 */
export class SilenceWatch {
  readonly #pool: ConnectionPool;
  readonly #ask: () => Promise<unknown>;
  #timer: NodeJS.Timeout | undefined;
  #pauseMs = SILENCE_MS;
  #isStopped = false;

  /** Watches connections to the leader, and closes them when another server leads. */
  static ofLeader(pool: ConnectionPool, servers: ServerList): SilenceWatch {
    return new SilenceWatch(pool, () => leaveOldLeader(pool, servers));
  }

  /** Watches connections to any server, and closes those to a server that fails a probe. */
  static ofReaders(pool: ConnectionPool, servers: ServerList): SilenceWatch {
    const leave = (address: string) => leaveIfHung(pool, servers, address);
    return new SilenceWatch(pool, () => Promise.all(pool.silentServers(SILENCE_MS).map(leave)));
  }

  private constructor(pool: ConnectionPool, ask: () => Promise<unknown>) {
    this.#pool = pool;
    this.#ask = ask;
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
}

async function leaveOldLeader(pool: ConnectionPool, servers: ServerList): Promise<void> {
  try {
    const leader = await connectToLeader(servers, AbortSignal.timeout(QUESTION_MS));
    leader.close();
    pool.closeOthers(leader.address);
  } catch {
    // No leader has been elected yet; the next check asks again.
  }
}

/** The probe asks for the members, because a healthy server answers that at once, also during an election. */
async function leaveIfHung(
  pool: ConnectionPool,
  servers: ServerList,
  address: string,
): Promise<void> {
  const signal = AbortSignal.timeout(PROBE_MS);
  try {
    const probe = await servers.connect(address, signal);
    await probe
      .ask({ kind: 'cluster', format: 1n }, 'servers', signal)
      .finally(() => probe.close());
  } catch {
    // A refusal shows that the server runs, and so does an answer to a call in the meantime.
    if (signal.aborted && pool.silentServers(PROBE_MS).includes(address)) pool.closeAllTo(address);
  }
}
