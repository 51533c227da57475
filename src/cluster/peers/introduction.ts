import { isLocal, parseAddress } from '../../base/address.ts';
import type { ServerId } from '../../base/ids.ts';
import { peerAbilities, type RequestOf } from '../../protocol/requests.ts';
import type { Sender } from '../../raft/events.ts';

/** The identity that a peer presents when it connects. */
export interface Introduction extends Sender {
  /**
   * The hosts named in the peer's TLS certificate. The peer may act only as a member whose address
   * matches one of them. If the hosts are unknown, or if this server has no access control file,
   * this field is undefined or empty and the peer may act as any member.
   */
  readonly hosts?: readonly string[] | undefined;
  /** The name of the peer's cluster. C dqlite servers and older dqlited releases do not send it. */
  readonly cluster?: string | undefined;
  /**
   * The id of the server that the peer meant to reach, which lets this server detect that it has
   * taken over another server's address. C dqlite servers and older dqlited releases do not send
   * it.
   */
  readonly meant?: bigint | undefined;
  /** Whether the peer can report which pages of a snapshot it is missing. */
  readonly comparesPages?: boolean | undefined;
  /** The peer's `Memory`, as JSON. C dqlite servers do not send it. */
  readonly memory?: string | undefined;
}

/**
 * Extracts a peer's identity from its CONNECT request.
 * @param hosts the hosts named in the peer's TLS certificate (see `Introduction.hosts`)
 */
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
    ...(meant?.memory !== undefined && { memory: meant.memory }),
    hosts,
  };
}

/** Returns whether a connecting peer's certificate allows it to act as the member at `address`. */
export function mayBeAt({ hosts = [] }: Introduction, address: string): boolean {
  const endpoint = parseAddress(address);
  if (hosts.length === 0 || endpoint === undefined || 'path' in endpoint) return true;
  const wanted = endpoint.host.toLowerCase();
  return hosts.some((named) => {
    const host = named.toLowerCase();
    const isWildcard = host.startsWith('*.') && wanted.replace(/^[^.]+/, '*') === host;
    // "localhost" and 127.0.0.1 refer to the same machine.
    return host === wanted || isWildcard || (isLocal(address) && isLocal(bracketed(host)));
  });
}

function bracketed(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}
