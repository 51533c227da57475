import { isUnknownRequest } from '../../admin/cluster.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import { entryFormats, type Report } from '../../protocol/report.ts';
import type { Configuration } from '../../raft/types.ts';

/** The retry interval for members that did not respond or run an older version. */
const intervalMs = 10_000;

export interface MemberFormatsDependencies {
  readonly self: ServerId;
  readonly clock: Clock;
  /** Returns the latest configuration in the local log. */
  readonly configuration: () => Configuration;
  /**
   * Fetches a member's report. Rejects if the member does not respond or does not support the
   * request.
   */
  readonly report: (address: string) => Promise<Report>;
  /** Receives whether each member that responds enforces leases. */
  readonly leaseSupport?: Map<ServerId, boolean>;
  /**
   * Called with true if every member supports all the log entry formats that this version can
   * write, and with false otherwise.
   * @param withoutPageAccess the address of a member that has shown that it cannot serve `dqlited
   * run`. An unreachable member does not count, or one failed server would stop all applications
   */
  readonly onFormatsKnown: (all: boolean, withoutPageAccess: string | undefined) => void;
}

/**
 * Determines whether all members support the log entry formats that this version can write. Every
 * server checks and caches the results, so that a newly elected leader already has them, even for a
 * member that is down.
 */
export class MemberFormats {
  readonly #deps: MemberFormatsDependencies;
  /** The members known to support all formats. */
  readonly #able = new Set<ServerId>();
  /** Whether each member that has responded supports page access. */
  readonly #pageAccess = new Map<ServerId, boolean>();
  readonly #asking = new Set<ServerId>();
  #timer: Timer | undefined;
  #stopped = false;

  constructor(deps: MemberFormatsDependencies) {
    this.#deps = deps;
    this.#able.add(deps.self);
    this.#pageAccess.set(deps.self, true);
    deps.leaseSupport?.set(deps.self, true);
  }

  /** Polls the members until `stop` is called. */
  start(): void {
    this.raftStateChanged();
    this.#timer = this.#deps.clock.after(intervalMs, () => this.start());
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  /** Call this whenever the membership may have changed. */
  raftStateChanged(): void {
    if (this.#stopped) return;
    this.#publish();
    for (const { address, id } of this.#deps.configuration().servers) {
      const isCurrent =
        this.#able.has(id) &&
        this.#pageAccess.get(id) === true &&
        this.#deps.leaseSupport?.get(id) !== false;
      if (!isCurrent && !this.#asking.has(id)) void this.#ask(id, address);
    }
  }

  #publish(): void {
    const { servers } = this.#deps.configuration();
    const all = servers.length > 0 && servers.every(({ id }) => this.#able.has(id));
    this.#deps.onFormatsKnown(
      all,
      servers.find(({ id }) => this.#pageAccess.get(id) === false)?.address,
    );
  }

  async #ask(id: ServerId, address: string): Promise<void> {
    this.#asking.add(id);
    const [wasAble, hadPageAccess] = [this.#able.has(id), this.#pageAccess.get(id)];
    try {
      const { formats = 0, id: found, leases, pageAccess } = await this.#deps.report(address);
      if (found === id && formats >= entryFormats.parts) this.#able.add(id);
      if (found === id) this.#pageAccess.set(id, pageAccess === true);
      if (found === id) this.#deps.leaseSupport?.set(id, leases === true);
    } catch (error) {
      // Whatever the error, the member is queried again on the next poll.
      if (isUnknownRequest(error)) this.#pageAccess.set(id, false);
      if (isUnknownRequest(error)) this.#deps.leaseSupport?.set(id, false);
    }
    this.#asking.delete(id);
    const isNews = wasAble !== this.#able.has(id) || hadPageAccess !== this.#pageAccess.get(id);
    if (isNews && !this.#stopped) this.#publish();
  }
}
