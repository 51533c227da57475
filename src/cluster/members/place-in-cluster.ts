import { isDeepStrictEqual } from 'node:util';
import { Listeners } from '../../base/listeners.ts';
import type { Logger } from '../../base/logger.ts';
import type { Transition } from '../../raft/events.ts';
import type { Identity } from '../../storage/directory/app-files.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';

/**
 * Knows the place of this server in the cluster: whether it leads, which server leads, and which servers are members. Logs
 * the changes, writes the members into the data directory, and lets callers wait for a condition.
 */
export class PlaceInCluster {
  readonly #identity: Identity;
  readonly #directory: DataDirectory;
  readonly #logger: Logger;
  /** Notified after every transition. */
  readonly changes = new Listeners();
  #transition: Transition | undefined;
  #waiting: { until: (transition: Transition) => boolean; resolve: () => void }[] = [];
  #writing: Promise<void> = Promise.resolve();

  constructor(identity: Identity, directory: DataDirectory, logger: Logger) {
    this.#identity = identity;
    this.#directory = directory;
    this.#logger = logger;
  }

  /** Call this for each transition that Raft reports. */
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

  /** Resolves as soon as `condition` holds. */
  until(condition: (transition: Transition) => boolean): Promise<void> {
    if (this.#transition !== undefined && condition(this.#transition)) return Promise.resolve();
    return new Promise((resolve) => this.#waiting.push({ until: condition, resolve }));
  }

  /** Resolves when this server leads, unless other servers have to vote for that. */
  untilSettled(): Promise<void> {
    const { id } = this.#identity;
    return this.until(({ configuration: { servers }, ready }) => {
      const voters = servers.filter(({ role }) => role === 'voter');
      const isOnlyVoter = voters.length === 1 && voters[0]?.id === id;
      return ready || !isOnlyVoter;
    });
  }

  /** Resolves when the present members are in the data directory. */
  written(): Promise<void> {
    return this.#writing;
  }

  #log(transition: Transition, before: Transition | undefined, sameMembers: boolean): void {
    const { state, term, leader, ready, configuration } = transition;
    const fields = { state, term, leader: leader?.id, address: leader?.address };
    if (ready && before?.ready !== true) this.#logger.info(fields, 'this server leads');
    else if (!ready && before?.ready === true) this.#logger.warn(fields, 'leadership lost');
    else if (state !== 'leader' && leader !== undefined && leader.id !== before?.leader?.id) {
      this.#logger.info(fields, 'another server leads');
    } else if (state !== before?.state) this.#logger.debug(fields, 'state changed');
    if (!sameMembers && configuration.servers.length > 0) {
      this.#logger.info({ servers: configuration.servers }, 'members changed');
    }
  }

  /** Writes the members for the next start. Removes the mark of a joining server when this server is a member. */
  #remember({ configuration: { servers } }: Transition): void {
    if (servers.length === 0) return;
    const { id: self, address: own } = this.#identity;
    // After a change of its address this server is a member only when the others know the new address.
    const isMember = servers.some(({ id, address }) => id === self && address === own);
    this.#writing = this.#writing
      .then(() => this.#directory.writeCluster(servers))
      .then(() => (isMember ? this.#directory.markJoining(false) : undefined))
      .catch((error: unknown) => {
        this.#logger.warn({ err: error }, 'cannot write the members into the data directory');
      });
  }
}
