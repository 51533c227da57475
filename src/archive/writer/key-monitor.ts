import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import { unknownKey } from '../../protocol/backup.ts';
import type { Archive } from '../format/archive.ts';
import type { ArchiveHealth } from '../format/holder.ts';
import type { TimelineName } from '../format/names.ts';

/** How often a server looks again at an archive that is empty, or that it cannot decrypt. */
const retryMs = 60_000;

interface Finding {
  readonly timeline: TimelineName | undefined;
  /** See `Timeline.keyInUse`. */
  readonly key: string | undefined;
  readonly at: Instant;
}

/**
 * Knows which key the newest timeline has, and so whether this server could continue it. The lease
 * usually names that key. Only the objects themselves can show that a server lacks it, because the
 * lease may be outdated, and releases up to 0.6.0 do not name the key.
 */
export class KeyMonitor {
  readonly #archive: Archive;
  readonly #clock: Clock;
  #finding: Finding | undefined;

  constructor({ archive, clock }: { readonly archive: Archive; readonly clock: Clock }) {
    this.#archive = archive;
    this.#clock = clock;
  }

  /** See `Timeline.keyInUse`. */
  get key(): string | undefined {
    return this.#finding?.key;
  }

  /** Whether the newest timeline is encrypted with a key that this server lacks. */
  get isLockedOut(): boolean {
    return this.key === unknownKey;
  }

  note(timeline: TimelineName | undefined, key: string | undefined): void {
    this.#finding = { timeline, key, at: this.#clock.now() };
  }

  /** @param named the timeline that the lease object names, if any */
  async refresh(named: TimelineName | undefined, { keys }: ArchiveHealth): Promise<void> {
    const recorded = named && keys?.[named];
    if (this.#archive.keyring.find(recorded) !== undefined) return this.note(named, recorded);
    const last = this.#finding;
    if (last !== undefined && (named === undefined || named === last.timeline)) {
      const isSettled = last.key !== undefined && !this.isLockedOut;
      if (isSettled || this.#clock.now() - last.at < retryMs) return;
    }
    try {
      const newest = await this.#archive.newestTimeline();
      const key = await newest.keyInUse();
      this.note(named ?? (key && newest.name), key);
    } catch {
      // The lease reports a failing store, and a writer checks the key again before it writes.
      this.note(named, this.isLockedOut ? unknownKey : undefined);
    }
  }
}
