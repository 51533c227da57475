import type { Dial } from '../../packages/client/src/socket.ts';
import type { Gateway } from '../gateway/gateway.ts';
import type { Identity } from '../gateway/ports/access.ts';
import type { LinkUser, OpenLink } from './link.ts';
import { LocalLink } from './local-link.ts';
import { RemoteLink } from './remote-link.ts';

/** How long another server may take to accept a connection. */
const CONNECT_MS = 3000;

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
    const { cluster, consensus, machine, server } = gateway.shared;
    if (machine.leadingTerm !== undefined || machine.leadershipPending)
      return this.toHere(identity);
    // Spares hear nothing from the leader, so they ask.
    const leader = consensus.latest.leader ?? (await cluster.findLeader());
    if (leader === undefined || leader.id === server.id) return this.toHere(identity);
    return (user) => {
      const signal = AbortSignal.timeout(CONNECT_MS);
      const isDeposed = (): boolean => {
        const { leader: present } = consensus.latest;
        return present !== undefined && present.id !== leader.id;
      };
      return RemoteLink.open({ address: leader.address, dial, identity, signal, isDeposed }, user);
    };
  }
}
