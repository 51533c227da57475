import type { Clock, Timer } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import { knownFormats, type Report } from '../../protocol/report.ts';
import type { Configuration } from '../../raft/types.ts';

/** How often members are asked again that did not answer, or have an older version. */
const INTERVAL_MS = 10_000;

/** The dependencies of `MemberFormats`. */
export interface MemberFormatsDependencies {
  readonly self: ServerId;
  readonly clock: Clock;
  /** The newest configuration of this server's log. */
  readonly configuration: () => Configuration;
  /** Asks a member for its report. Rejects when it does not answer, or does not know this question. */
  readonly report: (address: string) => Promise<Report>;
  /** Called with whether all members know all formats of this version. */
  readonly onAnswer: (all: boolean) => void;
}

/**
 * Finds out whether all members know the formats of log entries that this version can write. Every server does this, and remembers
 * the answers: the next leader then knows them although a member may be away.
 */
export class MemberFormats {
  readonly #deps: MemberFormatsDependencies;
  /** Members that know all formats. */
  readonly #able = new Set<ServerId>();
  readonly #asking = new Set<ServerId>();
  #timer: Timer | undefined;
  #stopped = false;

  constructor(deps: MemberFormatsDependencies) {
    this.#deps = deps;
    this.#able.add(deps.self);
  }

  /** Works until `stop`. */
  start(): void {
    this.placeChanged();
    this.#timer = this.#deps.clock.after(INTERVAL_MS, () => this.start());
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  /** Call this when the members may have changed. */
  placeChanged(): void {
    if (this.#stopped) return;
    const { servers } = this.#deps.configuration();
    const unknown = servers.filter(({ id }) => !this.#able.has(id));
    this.#deps.onAnswer(servers.length > 0 && unknown.length === 0);
    for (const { address, id } of unknown) if (!this.#asking.has(id)) void this.#ask(id, address);
  }

  async #ask(id: ServerId, address: string): Promise<void> {
    this.#asking.add(id);
    try {
      const { formats = 0, id: found } = await this.#deps.report(address);
      if (found === id && formats >= knownFormats) this.#able.add(id);
    } catch {
      // It is asked again later.
    }
    this.#asking.delete(id);
    if (this.#able.has(id)) this.placeChanged();
  }
}
