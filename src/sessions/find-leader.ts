import type { Dial } from '../../packages/client/src/socket.ts';
import type { Gateway } from '../gateway/gateway.ts';
import type { Identity } from '../gateway/ports/access.ts';
import type { LinkUser, OpenLink } from './link.ts';
import { LocalLink } from './local-link.ts';
import { RemoteLink } from './remote-link.ts';

/** How long another server may take to accept a connection. */
const CONNECT_MS = 3000;

/**
 * The way to the server that leads. Without a known leader it leads to this server, where the session waits until there is one.
 * @param identity the client of the session
 * @param dial opens connections to other servers
 */
export async function findLeader(
  gateway: Gateway,
  identity: Identity,
  dial: Dial,
): Promise<OpenLink> {
  const { cluster, consensus, machine, server } = gateway.shared;
  const toHere = (user: LinkUser) => new LocalLink(gateway, identity, user);
  if (machine.leadingTerm !== undefined || machine.leadershipPending) return toHere;
  // Spares hear nothing from the leader, so they ask.
  const leader = consensus.latest.leader ?? (await cluster.findLeader());
  if (leader === undefined || leader.id === server.id) return toHere;
  return (user) => {
    const signal = AbortSignal.timeout(CONNECT_MS);
    const isDeposed = (): boolean => {
      const { leader: present } = consensus.latest;
      return present !== undefined && present.id !== leader.id;
    };
    return RemoteLink.open({ address: leader.address, dial, identity, signal, isDeposed }, user);
  };
}
