import { isDeepStrictEqual } from 'node:util';
import { Listeners } from '../../../base/listeners.ts';
import type { Logger } from '../../../base/logger.ts';
import { SerialQueue } from '../../../base/serial-queue.ts';
import type { Transition } from '../../../raft/events.ts';
import type { Identity } from '../../../storage/directory/app-files.ts';
import type { DataDirectory } from '../../../storage/directory/directory.ts';

/**
 * Tracks this server's view of the cluster: whether it is the leader, which server is, and who the
 * members are. It logs changes, stores the member list in the data directory, and lets callers wait
 * for a condition.
 */
export class RaftStateTracker {
  readonly #identity: Identity;
  readonly #directory: DataDirectory;
  readonly #logger: Logger;
  /** Notified after every transition. */
  readonly changes = new Listeners();
  #transition: Transition | undefined;
  #waiting: { until: (transition: Transition) => boolean; resolve: () => void }[] = [];
  readonly #writes = new SerialQueue();

  constructor(identity: Identity, directory: DataDirectory, logger: Logger) {
    this.#identity = identity;
    this.#directory = directory;
    this.#logger = logger;
  }

  /** Must be called for every transition that Raft reports. */
  changed(transition: Transition): void {
    const before = this.#transition;
    this.#transition = transition;
    const sameMembers = isDeepStrictEqual(before?.configuration, transition.configuration);
    this.#log(transition, before, sameMembers);
    if (!sameMembers) this.#remember(transition);
    const met = this.#waiting.filter(({ until }) => until(transition));
    this.#waiting = this.#waiting.filter((waiting) => !met.includes(waiting));
    for (const { resolve } of met) resolve();
    this.changes.notify();
  }

  /** Whether this server is listed as a voter, but does not vote until a leader admits it. */
  get isUnadmittedVoter(): boolean {
    const { awaitsAdmission, configuration } = this.#transition ?? {};
    const own = configuration?.servers.find(({ id }) => id === this.#identity.id);
    return awaitsAdmission === true && own?.role === 'voter';
  }

  /** Resolves as soon as `condition` holds. */
  until(condition: (transition: Transition) => boolean): Promise<void> {
    if (this.#transition !== undefined && condition(this.#transition)) return Promise.resolve();
    return new Promise((resolve) => this.#waiting.push({ until: condition, resolve }));
  }

  /**
   * If this server is the only voter, resolves once it has become the leader. Otherwise, resolves
   * without waiting for an election.
   */
  untilSettled(): Promise<void> {
    const { id } = this.#identity;
    return this.until(({ awaitsAdmission, configuration: { servers }, ready }) => {
      const voters = servers.filter(({ role }) => role === 'voter');
      const isOnlyVoter = voters.length === 1 && voters[0]?.id === id;
      return ready || !isOnlyVoter || awaitsAdmission === true;
    });
  }

  /** Resolves once the current member list has been written to the data directory. */
  written(): Promise<void> {
    return this.#writes.idle();
  }

  #log(transition: Transition, before: Transition | undefined, sameMembers: boolean): void {
    const { state, term, leader, ready, configuration } = transition;
    const fields = { state, term, leader: leader?.id, address: leader?.address };
    if (ready && before?.ready !== true) this.#logger.info(fields, 'this server leads');
    else if (!ready && before?.ready === true) {
      // A leader that steps down within its own term has lost its quorum, even during a transfer.
      if (before.transferring && term > before.term)
        this.#logger.info(fields, 'leadership transferred');
      else this.#logger.warn(fields, 'leadership lost');
    } else if (state !== 'leader' && leader !== undefined && leader.id !== before?.leader?.id) {
      this.#logger.info(fields, 'another server leads');
    } else if (state !== before?.state) this.#logger.debug(fields, 'state changed');
    if (transition.awaitsAdmission !== before?.awaitsAdmission) {
      const message = transition.awaitsAdmission
        ? 'this server does not vote until a leader admits it'
        : 'the leader has admitted this server';
      this.#logger.info(fields, message);
    }
    if (!sameMembers && configuration.servers.length > 0) {
      this.#logger.info({ servers: configuration.servers }, 'members changed');
    }
  }

  /**
   * Stores the member list for the next startup. Once this server is a member, also removes the
   * `joining` marker, which records in the data directory that it is still waiting to be added.
   */
  #remember({ configuration: { servers } }: Transition): void {
    if (servers.length === 0) return;
    const { id: self, address: own } = this.#identity;
    // After an address change, this server only counts as a member once the configuration has its
    // new address.
    const isMember = servers.some(({ id, address }) => id === self && address === own);
    this.#writes
      .run(async () => {
        await this.#directory.writeCluster(servers);
        if (isMember) await this.#directory.markJoining(false);
      })
      .catch((error: unknown) => {
        this.#logger.warn({ err: error }, 'cannot write the member list to the data directory');
      });
  }
}
