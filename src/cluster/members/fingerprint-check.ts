import type { Clock, Timer } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { Server } from '../../protocol/log.ts';
import type { Fingerprint, Report } from '../../protocol/report.ts';
import { majority } from '../../raft/quorum.ts';

/** The dependencies of `FingerprintCheck`. */
export interface FingerprintCheckDependencies {
  readonly self: bigint;
  readonly members: () => readonly Server[];
  /** Rejects when the member does not answer, or does not know this question. */
  readonly report: (address: string) => Promise<Report>;
  /** Called when most servers agree that this one has other data. @param others the addresses of these servers */
  readonly onWrong: (others: readonly string[]) => void;
  readonly clock: Pick<Clock, 'after'>;
  readonly logger: Logger;
}

/** When the others are asked: large databases take a while. */
const ASK_AFTER_MS = [2000, 10_000, 60_000];

/**
 * Compares the databases of this server with those of the others. Raft keeps them equal. They can differ only after a fault: of the memory,
 * of a disk, or of this program.
 */
export class FingerprintCheck {
  readonly #deps: FingerprintCheckDependencies;
  #timer: Timer | undefined;

  constructor(deps: FingerprintCheckDependencies) {
    this.#deps = deps;
  }

  /** Asks the others for theirs. A newer fingerprint takes the place of this one. */
  compare(own: Fingerprint, attempt = 0): void {
    this.#timer?.cancel();
    const afterMs = ASK_AFTER_MS[attempt];
    if (afterMs === undefined) return;
    this.#timer = this.#deps.clock.after(afterMs, () => void this.#ask(own, attempt));
  }

  stop(): void {
    this.#timer?.cancel();
  }

  async #ask(own: Fingerprint, attempt: number): Promise<void> {
    const { logger, members, onWrong, report, self } = this.#deps;
    const holders = members().filter(({ role }) => role !== 'spare');
    const others = holders.filter(({ id }) => id !== self);
    const sums = new Map<string, string[]>([[own.sum, ['this server']]]);
    const answers = others.map(async ({ address }) => {
      const fingerprint = (await report(address).catch(() => undefined))?.member?.fingerprint;
      if (fingerprint?.index !== own.index) return false;
      sums.set(fingerprint.sum, [...(sums.get(fingerprint.sum) ?? []), address]);
      return true;
    });
    const isComplete = (await Promise.all(answers)).every((answered) => answered);
    const groups = [...sums.values()];
    const most = groups.find((group) => group.length >= majority(holders.length));
    const isLast = attempt === ASK_AFTER_MS.length - 1;
    if (!isComplete && !isLast && (sums.size === 1 || most === undefined)) {
      this.compare(own, attempt + 1);
      return;
    }
    if (sums.size === 1) return;
    logger.error({ index: own.index, groups }, 'the databases of these servers differ');
    if (most === undefined || most.includes('this server')) return;
    onWrong(most);
  }
}
