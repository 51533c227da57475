import { isLocal, parseAddress } from '../../base/address.ts';
import type { ServerId } from '../../base/ids.ts';
import { peerAbilities, type RequestOf } from '../../protocol/requests.ts';
import type { Sender } from '../../raft/events.ts';

/** How a server that has connected says who it is. */
export interface Introduction extends Sender {
  /**
   * The hosts in its certificate. It may only be a member whose address has one of them. Undefined or empty: it may be any
   * member, because nothing is known of its hosts, or because there is no access file.
   */
  readonly hosts?: readonly string[] | undefined;
  /** The name of its cluster. C servers and older versions do not send it. */
  readonly cluster?: string | undefined;
  /** The id of the server that it wants to reach. Another server may have the address by now. C servers and older versions do not send it. */
  readonly meant?: bigint | undefined;
  /** The server can say which pages of a snapshot it lacks. */
  readonly comparesPages?: boolean | undefined;
}

/** What a server says of itself in CONNECT. @param hosts see `Introduction` */
export function introductionIn(
  { address, id, meant }: RequestOf<'connect'>,
  hosts: Introduction['hosts'],
): Introduction {
  const isNamed = meant !== undefined && meant.cluster !== '';
  const abilities = meant?.abilities ?? 0n;
  return {
    id: id as ServerId,
    address,
    ...(isNamed ? { cluster: meant.cluster, meant: meant.id } : {}),
    comparesPages: (abilities & peerAbilities.comparesPages) !== 0n,
    ...((abilities & peerAbilities.isWitness) !== 0n && { isWitness: true }),
    hosts,
  };
}

/** Whether the certificate of a newcomer allows it to be the member with this address. */
export function mayBeAt({ hosts = [] }: Introduction, address: string): boolean {
  const endpoint = parseAddress(address);
  if (hosts.length === 0 || endpoint === undefined || 'path' in endpoint) return true;
  const wanted = endpoint.host.toLowerCase();
  return hosts.some((named) => {
    const host = named.toLowerCase();
    const isWildcard = host.startsWith('*.') && wanted.replace(/^[^.]+/, '*') === host;
    // "localhost" and 127.0.0.1 are the same machine.
    return host === wanted || isWildcard || (isLocal(address) && isLocal(bracketed(host)));
  });
}

function bracketed(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}
