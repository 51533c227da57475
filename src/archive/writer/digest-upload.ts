import { backoffMs } from '../../base/backoff.ts';
import type { Clock } from '../../base/clock.ts';
import type { Index, Instant } from '../../base/ids.ts';
import type { ServerDigests } from '../format/page-digests.ts';
import type { Timeline } from '../format/timeline.ts';

/**
 * The interval between digest uploads. It doubles, so that a new archive gets its first digests
 * quickly and a long-lived one does not accumulate too many.
 */
const backoff = { firstMs: 2000, maxMs: 600_000 };

export interface DigestUploadDependencies {
  /**
   * Computes digests of all databases on this server. Resolves to undefined if that cannot be done
   * right now.
   */
  readonly digestDatabases: () => Promise<ServerDigests | undefined>;
  readonly clock: Clock;
  readonly wallClockMs: () => number;
}

/**
 * Uploads digests (checksums) of this server's databases, so that a restore can verify its result.
 */
export class DigestUpload {
  readonly #deps: DigestUploadDependencies;
  readonly #timeline: Timeline;
  /** Digests that are held back until the archived log has reached their index. */
  #waiting: ServerDigests | undefined;
  #lastIndex = 0 as Index;
  #uploads = 0;
  #notBefore: Instant;

  constructor(deps: DigestUploadDependencies, timeline: Timeline) {
    this.#deps = deps;
    this.#timeline = timeline;
    this.#notBefore = (deps.clock.now() + backoff.firstMs) as Instant;
  }

  /** Makes digests due even without new writes, because the earlier ones will expire. */
  renew(): void {
    this.#lastIndex = 0 as Index;
  }

  /**
   * Uploads digests if they are due.
   * @param stored the index of the last archived entry
   */
  async keep(stored: Index): Promise<void> {
    const { clock, digestDatabases, wallClockMs } = this.#deps;
    if (stored > this.#lastIndex && clock.now() >= this.#notBefore) {
      this.#waiting ??= await digestDatabases();
    }
    const digests = this.#waiting;
    if (digests === undefined || digests.index > stored) return;
    await this.#timeline.writeDigests(digests, wallClockMs());
    this.#waiting = undefined;
    this.#lastIndex = digests.index;
    this.#notBefore = (clock.now() + backoffMs(backoff, ++this.#uploads)) as Instant;
  }
}
