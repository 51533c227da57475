import { askAboutLease, type LeaseRequest } from '../admin/leases.ts';
import { errorTable, isExpected } from '../base/errors.ts';
import { type Claim, leaseHeartbeatMs, whileStoppingFormat } from '../protocol/leases.ts';
import type { ResponseOf } from '../protocol/responses.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import { Deadline, eitherOf, pause } from '../wire/deadline.ts';
import { connectToLeader, type ServerList } from '../wire/leader.ts';
import { isTransient } from './failures.ts';

export interface LeaseOptions {
  readonly servers: ServerList;
  readonly claim: Claim;
  /** Reads a clock that keeps counting while the machine is suspended. */
  readonly nowMs: () => number;
}

/**
 * The fraction of a lease on which its holder relies. The rest allows for clocks that run at
 * different rates, and for the time that it takes to kill a program.
 */
const usableFraction = 0.9;
/** A leader that takes longer than this to respond may be frozen. It doubles after each timeout. */
const firstTimeoutMs = 500;
const maxTimeoutMs = 4000;
const retryPauseMs = 50;
/** The head start that the other servers get over one that has just failed to respond. */
const headStartMs = 200;

/** The refusals of a claim that can pass by themselves. */
const passing: readonly unknown[] = [errorTable.leasesUnconfirmed.wire, errorTable.diskFull.wire];

/** One claim to a lease, from the wait as a standby until the end of the lease. */
export class Lease {
  /** Until this time, no other client can write to the databases. */
  validUntilMs = Number.NEGATIVE_INFINITY;
  /** Why the latest request failed, if it did. */
  problem: string | undefined;
  readonly #options: LeaseOptions;
  #connection: Connection | undefined;
  #timeoutMs = firstTimeoutMs;
  /** The address of the server whose response to the latest request timed out. */
  #suspect: string | undefined;

  constructor(options: LeaseOptions) {
    this.#options = options;
  }

  /**
   * Waits for the lease. Returns false if `signal` aborts, or if this claim can no longer get it.
   * @param onWaiting called with each response that is not the grant, or else after each failure
   * @throws if the cluster refuses the claim for good
   */
  async acquire(
    signal: AbortSignal,
    onWaiting: (response: ResponseOf<'lease'> | undefined) => void,
  ): Promise<boolean> {
    const { claim, nowMs } = this.#options;
    while (!signal.aborted) {
      const response = await this.#ask({ kind: 'claimLease', format: 0n, ...claim }, signal).catch(
        (error) => {
          if (isTransient(error) || passing.includes(error.wire) || signal.aborted)
            return undefined;
          throw error;
        },
      );
      if (response?.state === 'revoked' || response?.state === 'none') return false;
      // A grant that was slow to arrive is renewed first, so that the program has time to start.
      const isFresh = this.validUntilMs - nowMs() > claim.durationMs / 2;
      if (response?.state === 'held' && isFresh) return !signal.aborted;
      if (response?.state !== 'held') onWaiting(response);
      await rest(response?.state === 'standby' ? leaseHeartbeatMs : retryPauseMs, signal);
    }
    return false;
  }

  /**
   * Renews the lease until it has ended, or until `signal` aborts.
   * @param onResponse called after each renewal, and when the lease is found to be revoked
   */
  async keep(signal: AbortSignal, onResponse: (isRevoked: boolean) => void): Promise<void> {
    const { id } = this.#options.claim;
    let format = 0n;
    for (;;) {
      await rest(this.problem === undefined ? leaseHeartbeatMs : retryPauseMs, signal);
      if (signal.aborted) return;
      const response = await this.#ask({ kind: 'renewLease', format, id }, signal).catch(
        ignoreExpected,
      );
      if (response === undefined) continue;
      if (response.state !== 'held' && response.state !== 'revoked') return;
      if (response.state === 'revoked') format = whileStoppingFormat;
      onResponse(response.state === 'revoked');
    }
  }

  /** Gives up the claim. If that does not succeed before `signal` aborts, the claim expires. */
  async leave(signal: AbortSignal): Promise<void> {
    const request = { kind: 'leaveLease', format: 0n, id: this.#options.claim.id } as const;
    for (let isDone = false; !isDone && !signal.aborted; ) {
      isDone = await this.#ask(request, signal).then(Boolean, (error) => !isTransient(error));
      if (!isDone) await rest(retryPauseMs, signal);
    }
    this.abandon();
  }

  /** Leaves the claim to expire. */
  abandon(): void {
    this.#connection?.close();
  }

  async #ask(request: LeaseRequest, signal: AbortSignal): Promise<ResponseOf<'lease'>> {
    const { claim, nowMs, servers } = this.#options;
    let search: AbortController | undefined;
    try {
      if (this.#connection?.closed !== false) {
        const limit = eitherOf(AbortSignal.timeout(maxTimeoutMs), signal);
        const suspect = { address: this.#suspect, delayMs: headStartMs };
        this.#connection = await connectToLeader(servers, limit, undefined, suspect);
      }
      const sentAtMs = nowMs();
      const deadline = new Deadline(performance.now() + this.#timeoutMs, signal);
      const outcomes = [askAboutLease(this.#connection, request, deadline)];
      // The timeout has grown, so waiting for it again would delay a handover.
      if (this.#connection.address === this.#suspect) {
        search = new AbortController();
        outcomes.push(failOnceDeposed(this.#suspect, servers, search.signal));
      }
      const response = await Promise.race(outcomes);
      const isProlonged = response.state === 'revoked' && request.format === whileStoppingFormat;
      if (response.state === 'held' || isProlonged)
        this.validUntilMs = sentAtMs + usableFraction * claim.durationMs;
      this.#timeoutMs = Math.max(firstTimeoutMs, 0.9 * this.#timeoutMs);
      this.#suspect = undefined;
      this.problem = undefined;
      return response;
    } catch (error) {
      if (error instanceof ClientError && error.code === 'timeout') {
        this.#timeoutMs = Math.min(2 * this.#timeoutMs, maxTimeoutMs);
        this.#suspect = this.#connection?.address;
      }
      this.#connection?.close();
      this.problem = (error as Error).message;
      throw error;
    } finally {
      search?.abort();
    }
  }
}

/** Rejects as soon as the other servers name a leader other than the one at `address`. */
async function failOnceDeposed(
  address: string,
  servers: ServerList,
  signal: AbortSignal,
): Promise<never> {
  const leader = await connectToLeader(servers, signal, undefined, {
    address,
    delayMs: maxTimeoutMs,
  });
  leader.close();
  throw new ClientError('notLeader', `${address} has stopped responding`);
}

/** Waits for `ms`, or until `signal` aborts. */
function rest(ms: number, signal: AbortSignal): Promise<void> {
  return pause(ms, signal).catch(() => {});
}

function ignoreExpected(error: unknown): undefined {
  if (!isExpected(error)) throw error;
}
