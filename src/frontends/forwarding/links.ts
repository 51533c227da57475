import { DqliteError } from '../../base/errors.ts';
import type { Identity } from '../../gateway/access/access.ts';
import type { Gateway } from '../../gateway/gateway.ts';
import type { Dial } from '../../wire/socket.ts';
import type { LinkUser, OpenLink } from './link.ts';
import { LocalLink } from './local-link.ts';
import { RemoteLink } from './remote-link.ts';

export interface LinksDependencies {
  readonly gateway: Gateway;
  /** Opens connections to other servers. */
  readonly dial: Dial;
  /**
   * Returns the TLS certificates that `dial` presents. After a certificate renewal it returns a
   * different object, so callers can detect a renewal by comparing identity.
   */
  readonly credentials: () => object | undefined;
  /**
   * The name of the front end. It appears in place of the client's address in lists of running
   * statements.
   */
  readonly frontEnd: string;
}

/** Opens links for the clients of one front end, to this server or to the leader. */
export class Links {
  readonly #deps: LinksDependencies;

  constructor(deps: LinksDependencies) {
    this.#deps = deps;
  }

  /** Whether this server is following a leader, so that a local link can serve reads. */
  get follows(): boolean {
    return this.#deps.gateway.shared.machine.follows;
  }

  /**
   * The TLS certificates that this server currently presents to others. See
   * `LinksDependencies.credentials`.
   */
  get credentials(): object | undefined {
    return this.#deps.credentials();
  }

  /** Returns a function that opens a link to this server. */
  toLocal(identity: Identity): (user: LinkUser) => LocalLink {
    return (user) => new LocalLink(this.#deps.gateway, this.#deps.frontEnd, identity, user);
  }

  /**
   * Returns a function that opens a link to the leader. If no leader is known, the link goes to
   * this server, where the session waits for one.
   * @throws DqliteError `clone` if this server will never have a leader
   */
  async toLeader(identity: Identity): Promise<OpenLink> {
    const { dial, gateway } = this.#deps;
    const { cluster, consensus, leaderMonitor, machine, server } = gateway.shared;
    if (machine.leadingTerm !== undefined || machine.leadershipPending)
      return this.toLocal(identity);
    if (server.cloneState?.() === 'excluded') throw DqliteError.of('clone');
    // During an election, use the local link. The other voters may still report the old leader, and
    // this server may itself win.
    if (consensus.latest.leader === undefined && leaderMonitor.pending)
      return this.toLocal(identity);
    // A spare (a member that neither votes nor receives the log) hears nothing from the leader, so
    // it has to ask other servers who the leader is.
    const leader = consensus.latest.leader ?? (await cluster.findLeader());
    if (leader === undefined || leader.id === server.id) return this.toLocal(identity);
    return (user) => {
      const isDeposed = (): boolean => {
        const { leader: present } = consensus.latest;
        return present !== undefined && present.id !== leader.id;
      };
      const { term } = consensus.latest;
      const whenSilent = (run: () => void): (() => void) =>
        machine.listen({
          transition: () => {
            const { latest } = consensus;
            if (latest.term > term && latest.silentLeader === leader.id) run();
          },
        });
      const { address } = leader;
      const { admitForwarded: admit, reserve } = gateway.shared.memoryQueue;
      return RemoteLink.open(
        { address, admit, dial, identity, isDeposed, reserve, whenSilent },
        user,
      );
    };
  }
}
