import type { Leader } from '../gateway/ports/cluster-view.ts';
import type { ContactFailure } from '../protocol/report.ts';
import { contactFailureOf } from '../wire/queries/contact-failure.ts';
import { reportIfSupported } from '../wire/queries/member-reports.ts';
import type { Dial } from '../wire/socket.ts';

/** Anyone may ask for readiness, so a result is reused for this long. */
const reusedMs = 500;
/** A failure is reported for this long, unless another probe succeeds. */
const reportedMs = 15_000;

interface Probe {
  readonly leader: Leader;
  readonly endedAt: number;
  readonly failure: ContactFailure | undefined;
}

/**
 * Checks on demand that a follower could forward a request. Hearing from the leader does not show
 * that, because Raft's connections outlive changes to DNS, firewalls and certificates.
 */
export class LeaderProbe {
  readonly #dial: Dial;
  readonly #running = new Map<string, Promise<void>>();
  #last: Probe | undefined;

  constructor(dial: Dial) {
    this.#dial = dial;
  }

  /** Returns how the last attempt to reach this leader failed, if it did and was recent. */
  failureOf(leader: Leader | undefined): ContactFailure | undefined {
    return this.#recent(leader, reportedMs)?.failure;
  }

  /** Brings `failureOf` up to date. Concurrent calls share one connection. */
  async run(leader: Leader): Promise<void> {
    if (this.#recent(leader, reusedMs) !== undefined) return;
    const { address } = leader;
    const running =
      this.#running.get(address) ??
      this.#ask(leader)
        .catch(contactFailureOf)
        .then((failure) => {
          this.#running.delete(address);
          this.#last = { leader, failure, endedAt: performance.now() };
        });
    this.#running.set(address, running);
    await running;
  }

  #recent(leader: Leader | undefined, maxAgeMs: number): Probe | undefined {
    const last = this.#last;
    const isRecent = last !== undefined && performance.now() - last.endedAt < maxAgeMs;
    return isRecent && last.leader.address === leader?.address ? last : undefined;
  }

  async #ask({ address, id }: Leader): Promise<ContactFailure | undefined> {
    const report = await reportIfSupported(address, this.#dial);
    if (report === undefined || report.id === id) return undefined;
    return { step: 'lookup', reason: `the address leads to server ${report.id}` };
  }
}
