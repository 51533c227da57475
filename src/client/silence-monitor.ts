import { backoffMs } from '../base/backoff.ts';
import { connectToLeader, type ServerList } from '../wire/leader.ts';
import type { ConnectionPool } from './connection-pool.ts';

/**
 * A server that has not responded for this long is suspected of being down. Checks run at the same
 * interval, so the silence is noticed within twice this time. That is sooner than the other servers
 * can elect a new leader.
 */
const silenceMs = 500;
/**
 * The interval between checks for an unresponsive leader. If a check finds that the leader
 * has not changed, the waiting calls are merely slow, so the interval grows.
 */
const backoff = { firstMs: silenceMs, maxMs: 30_000 };
/** The timeout for asking the cluster who the leader is. */
const queryTimeoutMs = 5000;

/**
 * The probe timeout. A server that takes longer to respond on a new connection is hung, not just
 * running a long query.
 */
const probeMs = 2000;

/**
 * Detects servers that fail silently. When a machine loses power or its network, its connections
 * are not reset, and calls would wait until their deadline. The watch closes those connections, so
 * that the calls fail over as usual.
 */
export class SilenceMonitor {
  readonly #pool: ConnectionPool;
  readonly #ask: () => Promise<unknown>;
  #timer: NodeJS.Timeout | undefined;
  #silentChecks = 0;
  #isStopped = false;

  /** Watches connections to the leader, and closes them if another server has become leader. */
  static ofLeader(pool: ConnectionPool, servers: ServerList): SilenceMonitor {
    return new SilenceMonitor(pool, () => leaveOldLeader(pool, servers));
  }

  /** Watches connections to any server, and closes those to a server that fails a probe. */
  static ofReaders(pool: ConnectionPool, servers: ServerList): SilenceMonitor {
    const leave = (address: string) => leaveIfHung(pool, servers, address);
    return new SilenceMonitor(pool, () => Promise.all(pool.silentServers(silenceMs).map(leave)));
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

  /**
   * Schedules a check for unresponsive servers, which repeats while calls are running. One timer
   * serves all calls, because a timer per call would be too expensive.
   */
  #begin(): void {
    if (this.#isStopped) return;
    this.#timer ??= setTimeout(() => void this.#check(), backoffMs(backoff, this.#silentChecks));
  }

  async #check(): Promise<void> {
    const isSilent = this.#pool.silentMs >= silenceMs;
    this.#silentChecks = isSilent ? this.#silentChecks + 1 : 0;
    if (isSilent) await this.#ask();
    this.#timer = undefined;
    if (this.#pool.isBusy) this.#begin();
  }
}

async function leaveOldLeader(pool: ConnectionPool, servers: ServerList): Promise<void> {
  try {
    const leader = await connectToLeader(servers, AbortSignal.timeout(queryTimeoutMs));
    leader.close();
    await pool.closeOthers(leader, (dialed) =>
      responds(servers, dialed, AbortSignal.timeout(probeMs)),
    );
  } catch {
    // No leader has been elected yet; the next check asks again.
  }
}

/** Probes a server and closes its connections if it is hung. */
async function leaveIfHung(
  pool: ConnectionPool,
  servers: ServerList,
  address: string,
): Promise<void> {
  const signal = AbortSignal.timeout(probeMs);
  if (await responds(servers, address, signal)) return;
  // Treat the server as hung only if the probe timed out. If it refused the connection, or
  // responded to another call in the meantime, it is not hung.
  if (signal.aborted && pool.silentServers(probeMs).includes(address)) pool.closeAllTo(address);
}

/** Opens a connection, which a healthy server admits immediately, even during an election. */
function responds(servers: ServerList, address: string, signal: AbortSignal): Promise<boolean> {
  return servers.connect(address, signal).then(
    (probe) => {
      probe.close();
      return true;
    },
    () => false,
  );
}
