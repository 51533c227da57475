import { networkInterfaces } from 'node:os';
import { listedServers, resolveHost, withPort } from '../../admin/listed-servers.ts';
import { isLocal, parseAddress } from '../../base/address.ts';
import { UsageError } from '../../base/errors.ts';
import type { Config } from '../../settings/config.ts';

/**
 * Returns this server's address. Without --address, it is the entry in --cluster that belongs to
 * this machine.
 * @throws UsageError unless exactly one entry belongs to this machine
 */
export async function ownAddress(
  config: Config,
  resolve = resolveHost,
  own: ReadonlySet<string> = addressesOfMachine(),
): Promise<string> {
  const { address, cluster, origins } = config;
  if (cluster === undefined || origins.address !== 'default') return address;
  const { entries } = await listedServers({ address: '', cluster }, resolve);
  const found: string[] = [];
  for (const entry of entries) if (await leadsTo(own, entry, resolve)) found.push(entry);
  const [only] = found;
  if (only !== undefined && found.length === 1) return only;
  const list = cluster.join(',');
  throw new UsageError(
    only === undefined
      ? `no address in --cluster ${list} belongs to this machine: add this server to the list, or give its --address`
      : `several addresses in --cluster ${list} belong to this machine: give the --address of this server`,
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
  resolve = resolveHost,
  own: ReadonlySet<string> = addressesOfMachine(),
): Promise<Config> {
  const { address, cluster, origins } = config;
  const isFound = cluster !== undefined && origins.address === 'default';
  if (!isFound || remembered === undefined) return config;
  const samePort = portOf(remembered) === portOf(address);
  if (samePort && (await leadsTo(own, remembered, resolve))) return config;
  return { ...config, origins: { ...origins, address: 'flag' } };
}

function portOf(address: string): number | undefined {
  const endpoint = parseAddress(address);
  return endpoint && 'port' in endpoint ? endpoint.port : undefined;
}

async function leadsTo(
  own: ReadonlySet<string>,
  entry: string,
  resolve: typeof resolveHost,
): Promise<boolean> {
  const endpoint = parseAddress(entry);
  if (endpoint === undefined || !('host' in endpoint)) return false;
  const hosts = await resolve(endpoint.host);
  return hosts.some((host) => own.has(host) || isLocal(withPort(host, 1)));
}

function addressesOfMachine(): Set<string> {
  const all = Object.values(networkInterfaces()).flatMap((one) => one ?? []);
  return new Set(all.map(({ address }) => address));
}
