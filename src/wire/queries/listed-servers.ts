import { isIP } from 'node:net';
import { hostOf } from '../../base/address.ts';
import type { Report } from '../../protocol/report.ts';
import { resolver as systemResolver } from '../../runtime/native/resolver.ts';
import type { Resolver } from '../dialing/resolver.ts';
import { serversBehind } from '../dialing/shared-names.ts';

/** How long a slow name, or a silent address, may hold up the others. */
export const stragglerMs = 250;

/** A server's own address, and its --cluster or --join. */
interface Listing {
  readonly address: string;
  readonly cluster?: readonly string[] | undefined;
}

/** An address, with the report of the server there, or undefined if it did not respond. */
export interface Sighting {
  readonly entry: string;
  readonly report: Report | undefined;
}

/**
 * Returns whether the list is a single name for all servers. If so, the final size of the cluster
 * is unknown, because the name may not resolve to all of them yet.
 */
export function isOneName({ address, cluster = [] }: Listing): boolean {
  const [only = ''] = cluster;
  const host = hostOf(only);
  return cluster.length === 1 && only !== address && host !== undefined && isIP(host) === 0;
}

/** Returns the list, with pinned addresses in place of each name that has several IP addresses. */
export async function listedServers(
  { address, cluster = [] }: Listing,
  resolver = systemResolver,
): Promise<{ readonly entries: readonly string[] }> {
  const expand = async (entry: string): Promise<string[]> => {
    if (entry === address) return [entry];
    const pinned = await serversBehind(entry, resolver, AbortSignal.timeout(stragglerMs));
    return pinned.length > 0 ? pinned : [entry];
  };
  return { entries: (await Promise.all(cluster.map(expand))).flat() };
}

/**
 * Finds out which servers a name with several addresses leads to, and returns one sighting for
 * each. Returns undefined for any other entry.
 * @param ask resolves to undefined if no server responds in time
 * @param signal limits the wait for the lookup
 */
export async function sightingsBehind(
  entry: string,
  ask: (address: string) => Promise<Report | undefined>,
  resolver: Resolver | undefined,
  signal: AbortSignal,
): Promise<Sighting[] | undefined> {
  const pinned = (await serversBehind(entry, resolver, signal)).sort();
  if (pinned.length === 0) return undefined;
  const all = await Promise.all(
    pinned.map(async (one) => ({ entry: one, report: await ask(one) })),
  );
  const found = all.filter(
    ({ report }, at) => report && at === all.findIndex((other) => other.report?.id === report.id),
  );
  // A server's own name means that server alone, wherever its other addresses lead.
  const owners = found.filter(({ report }) => report?.address === entry);
  if (owners.length > 0) return owners;
  // A silent address may be a server that is down. But a dual-stack server has two addresses, and
  // may listen on only one, so only the more complete family counts.
  const silentIn = (family: Sighting[]) => family.filter(({ report }) => report === undefined);
  const [family = []] = [4, 6]
    .map((version) => all.filter((one) => isIP(one.entry.slice(entry.length + 1)) === version))
    .sort((a, b) => b.length - a.length || silentIn(a).length - silentIn(b).length);
  return [...found, ...silentIn(family)];
}
