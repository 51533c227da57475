import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { hostOf, isLocal, parseAddress, withPort } from '../../base/address.ts';
import { UsageError } from '../../base/errors.ts';
import { resolver } from '../../runtime/native/resolver.ts';
import type { Config } from '../../settings/config.ts';
import { isOneName } from '../../wire/queries/listed-servers.ts';
import { NotResolvedYet } from './own-name.ts';

/** Returns a host's IP addresses, or none if the name does not resolve yet. */
type Resolve = (host: string) => Promise<readonly string[]>;

/** Resolves with the system's resolver, and waits for it until `signal` aborts. */
export function resolveWithin(signal?: AbortSignal): Resolve {
  return (host) => resolver.resolve(host, signal).catch(() => []);
}

/**
 * Returns this server's address. Without --address, it is the entry in --cluster that belongs to
 * this machine or, with one name for all servers, this machine's IP address behind that name.
 * @throws UsageError or NotResolvedYet unless exactly one entry belongs to this machine
 */
export async function ownAddress(
  config: Config,
  resolve: Resolve,
  own: ReadonlySet<string> = addressesOfMachine(),
): Promise<string> {
  const { address, cluster, origins } = config;
  if (cluster === undefined || origins.address !== 'default') return address;
  const ofEntries = await Promise.all(cluster.map((entry) => ownBehind(own, entry, resolve)));
  const found = isOneName({ address: '', cluster })
    ? ofEntries.flat()
    : cluster.filter((_, at) => ofEntries[at]?.length);
  const [only] = found;
  if (only !== undefined && found.length === 1) return only;
  const list = cluster.join(',');
  if (only !== undefined) {
    throw new UsageError(
      `several addresses in --cluster ${list} belong to this machine: give the --address of this server`,
    );
  }
  const hasNames = cluster.flatMap((entry) => hostOf(entry) ?? []).some((host) => !isIP(host));
  throw new (hasNames ? NotResolvedYet : UsageError)(
    `no address in --cluster ${list} belongs to this machine: add this server to the list, or give its --address`,
  );
}

/**
 * Decides whether this server's address in --cluster overrides the address stored in its data
 * directory (`remembered`). Without --address, the server keeps the stored address as long as it
 * still resolves to this machine and has the same port as the one in --cluster. Otherwise, the
 * address in --cluster is treated as if it had been given with --address.
 */
export async function withNewAddress(
  config: Config,
  remembered: string | undefined,
  resolve = resolveWithin(),
  own: ReadonlySet<string> = addressesOfMachine(),
): Promise<Config> {
  const { address, cluster, origins } = config;
  const isFound = cluster !== undefined && origins.address === 'default';
  if (!isFound || remembered === undefined) return config;
  const samePort = portOf(remembered) === portOf(address);
  if (samePort && (await ownBehind(own, remembered, resolve)).length > 0) return config;
  return { ...config, origins: { ...origins, address: 'flag' } };
}

function portOf(address: string): number | undefined {
  const endpoint = parseAddress(address);
  return endpoint && 'port' in endpoint ? endpoint.port : undefined;
}

/** Returns this machine's addresses behind an entry. IPv4 wins, so that dual stack counts once. */
async function ownBehind(
  own: ReadonlySet<string>,
  entry: string,
  resolve: Resolve,
): Promise<string[]> {
  const endpoint = parseAddress(entry);
  if (endpoint === undefined || !('host' in endpoint)) return [];
  const ips = (await resolve(endpoint.host)).filter(
    (ip) => own.has(ip) || isLocal(withPort(ip, 1)),
  );
  const ipv4 = ips.filter((ip) => isIP(ip) === 4);
  return (ipv4.length > 0 ? ipv4 : ips).map((ip) => withPort(ip, endpoint.port));
}

function addressesOfMachine(): Set<string> {
  const all = Object.values(networkInterfaces()).flatMap((one) => one ?? []);
  return new Set(all.map(({ address }) => address));
}
