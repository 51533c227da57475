import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { parseAddress } from '../base/address.ts';

/** The servers that --cluster currently resolves to. */
export interface ListedServers {
  readonly entries: readonly string[];
  /**
   * Whether --cluster is a single DNS name that resolves to all servers. If so, the final size of
   * the cluster is unknown, because the name may not resolve to all of them yet.
   */
  readonly isOneName: boolean;
}

/**
 * Resolves the --cluster option to a list of server addresses. If the option is a single host name
 * other than this server's own address, the name is expanded to all the IP addresses that it
 * resolves to.
 */
export async function listedServers(
  {
    address,
    cluster = [],
  }: { readonly address: string; readonly cluster?: readonly string[] | undefined },
  resolve = resolveHost,
): Promise<ListedServers> {
  const [only = ''] = cluster;
  const endpoint = parseAddress(only);
  const isOneName =
    cluster.length === 1 &&
    only !== address &&
    endpoint !== undefined &&
    'host' in endpoint &&
    isIP(endpoint.host) === 0;
  if (!isOneName) return { entries: cluster, isOneName };
  const hosts = await resolve(endpoint.host);
  return { entries: hosts.map((host) => withPort(host, endpoint.port)), isOneName };
}

/**
 * Returns a host's IP addresses in sorted order, or an empty list if the name does not resolve yet.
 */
export async function resolveHost(host: string): Promise<readonly string[]> {
  const found = await lookup(host, { all: true }).catch(() => []);
  const ipv4 = found.filter(({ family }) => family === 4);
  // Use only one address family, so that a dual-stack server is not counted twice.
  const used = ipv4.length > 0 ? ipv4 : found;
  return [...new Set(used.map(({ address }) => address))].sort();
}

/** Formats a host and a port as an address, with brackets around an IPv6 host. */
export function withPort(host: string, port: number): string {
  return isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`;
}
