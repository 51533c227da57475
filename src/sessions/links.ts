import type { Dial } from '../../packages/client/src/socket.ts';
import type { Gateway } from '../gateway/gateway.ts';
import type { Identity } from '../gateway/ports/access.ts';
import type { LinkUser, OpenLink } from './link.ts';
import { LocalLink } from './local-link.ts';
import { RemoteLink } from './remote-link.ts';

/** The ends of `Links`. */
export interface LinksDependencies {
  readonly gateway: Gateway;
  /** Opens connections to other servers. */
  readonly dial: Dial;
  /** The certificates that `dial` presents. A renewal replaces the object. */
  readonly credentials: () => object | undefined;
  /** The name of the front end, which lists of running statements show as the client. */
  readonly frontEnd: string;
}

/** Opens links for the clients of one front end, to this server or to the leader. */
export class Links {
  readonly #deps: LinksDependencies;

  constructor(deps: LinksDependencies) {
    this.#deps = deps;
  }

  /** This server follows a leader, so a link to it can read. */
  get follows(): boolean {
    return this.#deps.gateway.shared.machine.follows;
  }

  /** See `LinksDependencies.credentials`. */
  get credentials(): object | undefined {
    return this.#deps.credentials();
  }

  /** The way to this server. */
  toHere(identity: Identity): (user: LinkUser) => LocalLink {
    return (user) => new LocalLink(this.#deps.gateway, this.#deps.frontEnd, identity, user);
  }

  /** The way to the server that leads. Without a known leader it leads to this server, where the session waits until there is one. */
  async toLeader(identity: Identity): Promise<OpenLink> {
    const { dial, gateway } = this.#deps;
    const { cluster, consensus, leaderWatch, machine, server } = gateway.shared;
    if (machine.leadingTerm !== undefined || machine.leadershipPending)
      return this.toHere(identity);
    // During an election the other voters may still name the old leader, and this server may win.
    if (consensus.latest.leader === undefined && leaderWatch.pending) return this.toHere(identity);
    // Spares hear nothing from the leader, so they ask.
    const leader = consensus.latest.leader ?? (await cluster.findLeader());
    if (leader === undefined || leader.id === server.id) return this.toHere(identity);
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
      return RemoteLink.open({ address, dial, identity, isDeposed, whenSilent }, user);
    };
  }
}
