/**
 * A name may resolve to several servers. To reach a particular one, its address is *pinned* to one
 * of the name's IP addresses, as in `db.example:9001/10.0.0.1`. TLS still verifies the name.
 */
import { isIP } from 'node:net';
import { type Endpoint, hostOf, parseAddress } from '../../base/address.ts';
import type { Resolver } from './resolver.ts';

/** Like `parseAddress`, but also accepts a pinned address. */
export function parsePinnedAddress(address: string): Endpoint | undefined {
  const [, name = '', ip = ''] = /^([^@/]+)\/(.+)$/.exec(address) ?? [];
  // Compiling the pattern with which `isIP` rules out IPv6 takes milliseconds.
  if (ip === '' || isIP(ip) === 0) return parseAddress(address);
  const endpoint = parseAddress(name);
  return endpoint && { ...endpoint, ip };
}

/** Returns an address without its pin. */
export function unpinned(address: string): string {
  return address.replace(/^([^@/]+)\/.+$/, '$1');
}

/** Returns a pinned address for each known IP address of a name, or none if there is only one. */
export function knownServersBehind(address: string, resolver: Resolver | undefined): string[] {
  const host = hostOf(address);
  // The two addresses of localhost belong to the same machine.
  const ips = host === undefined || host === 'localhost' ? [] : (resolver?.known(host) ?? []);
  return ips.length < 2 ? [] : ips.map((ip) => `${address}/${ip}`);
}

/** Like `knownServersBehind`, after a lookup. */
export async function serversBehind(
  address: string,
  resolver: Resolver | undefined,
  signal?: AbortSignal,
): Promise<string[]> {
  const host = hostOf(address);
  if (host !== undefined) await resolver?.resolve(host, signal).catch(() => {});
  return knownServersBehind(address, resolver);
}
