import type { Clock, Timer } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Server } from '../../../protocol/log.ts';
import type { DataFingerprint, Report } from '../../../protocol/report.ts';
import { majority } from '../../../raft/quorum.ts';

export interface DataFingerprintCheckDependencies {
  readonly self: bigint;
  readonly members: () => readonly Server[];
  /**
   * Fetches a member's report, which includes its fingerprint. Rejects if the member does not
   * respond or does not support the request.
   */
  readonly report: (address: string) => Promise<Report>;
  /**
   * Called when a majority of servers agree on a fingerprint that differs from this server's.
   * @param others the addresses of those servers
   */
  readonly onWrong: (others: readonly string[]) => void;
  readonly clock: Pick<Clock, 'after'>;
  readonly logger: Logger;
}

/**
 * The delays before the first, second and third attempt to fetch the other servers' fingerprints
 * (checksums of their databases), which can take a while to compute for large databases.
 */
const askAfterMs = [2000, 10_000, 60_000];

/**
 * Compares this server's databases with those of the other members. Raft keeps them identical, so
 * they can only diverge through a memory fault, a disk fault or a bug.
 */
export class DataFingerprintCheck {
  readonly #deps: DataFingerprintCheckDependencies;
  #timer: Timer | undefined;

  constructor(deps: DataFingerprintCheckDependencies) {
    this.#deps = deps;
  }

  /**
   * Schedules a comparison of `own` with the other members' fingerprints. A newer fingerprint
   * supersedes a pending comparison.
   */
  compare(own: DataFingerprint, attempt = 0): void {
    this.#timer?.cancel();
    const afterMs = askAfterMs[attempt];
    if (afterMs === undefined) return;
    this.#timer = this.#deps.clock.after(afterMs, () => void this.#ask(own, attempt));
  }

  stop(): void {
    this.#timer?.cancel();
  }

  async #ask(own: DataFingerprint, attempt: number): Promise<void> {
    const { logger, members, onWrong, report, self } = this.#deps;
    const holders = members().filter(({ role }) => role !== 'spare');
    const others = holders.filter(({ id }) => id !== self);
    const sums = new Map<string, string[]>([[own.sum, ['this server']]]);
    const responses = others.map(async ({ address }) => {
      const fingerprint = (await report(address).catch(() => undefined))?.member?.fingerprint;
      if (fingerprint?.index !== own.index) return false;
      sums.set(fingerprint.sum, [...(sums.get(fingerprint.sum) ?? []), address]);
      return true;
    });
    const isComplete = (await Promise.all(responses)).every((responded) => responded);
    const groups = [...sums.values()];
    const largestGroup = groups.find((group) => group.length >= majority(holders.length));
    const isLast = attempt === askAfterMs.length - 1;
    if (!isComplete && !isLast && (sums.size === 1 || largestGroup === undefined)) {
      this.compare(own, attempt + 1);
      return;
    }
    if (sums.size === 1) return;
    logger.error({ index: own.index, groups }, 'the databases of these servers differ');
    if (largestGroup === undefined || largestGroup.includes('this server')) return;
    onWrong(largestGroup);
  }
}
