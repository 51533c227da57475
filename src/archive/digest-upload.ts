import type { Clock } from '../base/clock.ts';
import type { Index, Instant } from '../base/ids.ts';
import type { ServerDigests } from './page-digests.ts';
import type { Timeline } from './timeline.ts';

/** The pause between two digests doubles from the first to the longest one: a young archive has one soon, and an old one not too many. */
const firstPauseMs = 2000;
const longestPauseMs = 600_000;

export interface DigestUploadDependencies {
  /** Reads all databases of this server. Undefined: not now. */
  readonly digestDatabases: () => Promise<ServerDigests | undefined>;
  readonly clock: Clock;
  readonly wallClockMs: () => number;
}

/** Brings digests of this server's databases into the archive. A restore compares its result with them. */
export class DigestUpload {
  readonly #deps: DigestUploadDependencies;
  readonly #timeline: Timeline;
  /** Digests that wait until the log in the archive has their entry. */
  #waiting: ServerDigests | undefined;
  #lastIndex = 0 as Index;
  #pauseMs = firstPauseMs;
  #notBefore: Instant;

  constructor(deps: DigestUploadDependencies, timeline: Timeline) {
    this.#deps = deps;
    this.#timeline = timeline;
    this.#notBefore = (deps.clock.now() + firstPauseMs) as Instant;
  }

  /** Stores digests if they are due. @param stored the newest entry in the archive */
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
    this.#pauseMs = Math.min(longestPauseMs, 2 * this.#pauseMs);
    this.#notBefore = (clock.now() + this.#pauseMs) as Instant;
  }
}
