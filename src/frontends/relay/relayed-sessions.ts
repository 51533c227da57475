import type { ClusterView } from '../../gateway/ports/cluster-view.ts';
import type { Session } from '../../gateway/sessions/session.ts';

const checkMs = 1000;

/**
 * The sessions that other servers relay to this one. A relay that hangs or loses power closes no
 * connections, so a write lock of one of its clients would block all writers until
 * --idle-transaction-timeout. Raft notices the silence much sooner, and this class acts on that.
 */
export class RelayedSessions {
  readonly #cluster: Pick<ClusterView, 'memberLogs'>;
  readonly #silenceMs: number;
  /** The id of each session's relay. */
  readonly #relays = new Map<Session, bigint>();
  #timer: NodeJS.Timeout | undefined;

  constructor(cluster: Pick<ClusterView, 'memberLogs'>, electionTimeoutMs: number) {
    this.#cluster = cluster;
    this.#silenceMs = Math.max(2 * checkMs, electionTimeoutMs);
  }

  add(session: Session, relay: bigint): void {
    this.#relays.set(session, relay);
    this.#timer ??= setInterval(() => void this.#check(), checkMs).unref();
  }

  delete(session: Session): void {
    if (!this.#relays.delete(session) || this.#relays.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  async #check(): Promise<void> {
    const holders = new Set<bigint>();
    for (const [{ open }, relay] of this.#relays) if (open?.holdsLock) holders.add(relay);
    if (holders.size === 0) return;
    for (const { answeredMs, id } of await this.#cluster.memberLogs().catch(() => [])) {
      if (answeredMs < this.#silenceMs || !holders.has(id)) continue;
      // End the relay's other sessions too, because they may be next in line for the lock.
      for (const [session, relay] of this.#relays) if (relay === id) session.end();
    }
  }
}
