import { isLocal } from '../../base/address.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Config } from '../../operations/settings/config.ts';
import type { Server } from '../../protocol/log.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';
import type { Identity } from '../../storage/directory/app-files.ts';
import {
  bootstrap,
  generatedServerId,
  isFresh,
  newClusterName,
} from '../../storage/directory/bootstrap.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';
import type { Disk } from '../../storage/disk/disk.ts';
import { inspectDirectory } from '../../storage/recovery/inspect.ts';
import { leaveOwnCluster } from './leave-own-cluster.ts';
import { setWrongDataAside } from './renew.ts';

/** The id of the server that starts a cluster, unless --id is given. C servers use the same id. */
const FIRST_ID = 1n as ServerId;
const NANOSECONDS = 1_000_000n;

/**
 * Returns the id and the address of this server. The data directory has them after the first start. The first start takes
 * them from the configuration, and writes them into the data directory. It also prepares the directory: this server starts a
 * new cluster, or waits until it is added to one.
 *
 * A new address in the configuration replaces the old one when the other servers can hear of it: this server then joins its
 * cluster again, and the leader changes the address. Without --cluster or --join nobody could tell them, so the start fails.
 *
 * @param claim called with a new address before it is written. Must reject when this server cannot be reached there: then
 * the directory does not change.
 * @throws StartFailure when the configuration contradicts the data directory
 */
export async function establishIdentity(
  config: Config,
  directory: DataDirectory,
  disk: Disk,
  claim: (address: string) => Promise<void>,
): Promise<Identity> {
  await setWrongDataAside(directory, disk);
  await leaveOwnCluster(config, directory, disk);
  const fresh = await isFresh(disk, directory.path);
  const remembered = await directory.identity();
  const joining = await directory.joining();
  if (remembered !== undefined) {
    // A server with an identity but no log has joined a cluster, even if it does not know the other members yet.
    const isAlone = !fresh && (await directory.cluster())?.length === 1;
    const contradiction = contradictionOf(config, directory.path, remembered, isAlone);
    if (contradiction === undefined) return remembered;
    if (!(fresh && joining) && mayMove(config, remembered, isAlone)) {
      await claim(config.address);
      const moved = { ...remembered, address: config.address };
      // The mark is written first. Without it, a start after a crash would not tell the others.
      await directory.markJoining(true);
      await directory.writeIdentity(moved);
      return moved;
    }
    if (!fresh || !joining) throw new StartFailure(contradiction);
  } else if (!fresh) {
    const member = await memberInLog(config, directory, disk, claim);
    await directory.writeIdentity(member);
    return member;
  }
  const { bootstrap: mayFound, cluster, join } = config;
  const foundsAlone = mayFound && join === undefined && cluster === undefined && !joining;
  if (foundsAlone && config.witness) {
    throw new StartFailure('a witness cannot be a cluster by itself: give it --cluster or --join');
  }
  await claim(config.address);
  if (foundsAlone && !isLocal(config.address)) throw new StartFailure(needsCluster(config.address));
  // With --cluster a server that has lost its data starts with the same settings, and must not get the same id.
  const id = cluster === undefined ? (config.id as ServerId | undefined) : undefined;
  if (foundsAlone) {
    const first = { id: id ?? FIRST_ID, address: config.address };
    await directory.writeFounding({ cluster: newClusterName(), founders: [] });
    // The log is written before the identity. After a crash, a directory with an identity but no log would count as one of a
    // server that joins a cluster.
    await bootstrap(disk, directory.path, { servers: [{ ...first, role: 'voter' }] });
    await directory.writeIdentity(first);
    return first;
  }
  // The mark is written before the identity. Without the mark, a start after a crash could begin a new cluster.
  await directory.markJoining(true);
  const nanoseconds = BigInt(Date.now()) * NANOSECONDS;
  const added = {
    id: id ?? generatedServerId(config.address, nanoseconds),
    address: config.address,
  };
  await directory.writeIdentity(added);
  return added;
}

/** A server that lost its data must not found a second cluster, so only --cluster founds one that other machines can reach. */
function needsCluster(address: string): string {
  return `this server has no data, and does not know its cluster: start all servers of the cluster with the same --cluster ${address},HOST2:PORT,HOST3:PORT (for a cluster of one: --cluster ${address})`;
}

/** Whether only the address has changed, and this server knows whom to tell. */
function mayMove({ cluster, id, join }: Config, remembered: Identity, isAlone: boolean): boolean {
  const isSame = id === undefined || cluster !== undefined || id === remembered.id;
  return isSame && !isAlone && (cluster ?? join) !== undefined;
}

/**
 * A message for the operator when id or address in the configuration differ from the data directory. Otherwise undefined.
 */
function contradictionOf(
  config: Config,
  path: string,
  { id, address }: Identity,
  isAlone: boolean,
): string | undefined {
  const owner = `${path} belongs to server ${id} at ${address}`;
  if (config.id !== undefined && config.cluster === undefined && config.id !== id) {
    return `${owner}: leave out --id, or choose another --data-dir`;
  }
  if (config.origins.address === 'default' || config.address === address) return undefined;
  const change = isAlone
    ? `dqlited recover ${path} --member ${id}=${config.address}`
    : 'start it with --cluster or --join, and the addresses of the other servers';
  return `${owner}, and the cluster uses this address: start it with --address ${address} (and --listen, if it must listen on another address). To change the address: ${change}`;
}

/**
 * The id and address of this server in a directory that has only a log, as C dqlite writes it without go-dqlite. They are
 * those of the member in the log that fits the configuration.
 */
async function memberInLog(
  config: Config,
  directory: DataDirectory,
  disk: Disk,
  claim: (address: string) => Promise<void>,
): Promise<Identity> {
  const { configuration } = await inspectDirectory(disk, directory.path);
  const members = configuration?.value.servers ?? [];
  const found = members.filter((member) => fits(member, config, members.length === 1));
  const [member] = found;
  if (member !== undefined && found.length === 1) return { id: member.id, address: member.address };
  if (config.id !== undefined) {
    await claim(config.address);
    return { id: config.id as ServerId, address: config.address };
  }
  const known = members.map(({ id, address }) => `${id} at ${address}`).join(', ') || 'no members';
  throw new StartFailure(
    `${directory.path} does not say to which member it belongs (${known}): give --id and --address of this server`,
  );
}

/** Whether id and address in the configuration allow that this server is `member`. */
function fits(member: Server, config: Config, isOnly: boolean): boolean {
  const idFits = config.id === undefined || config.id === member.id;
  const addressFits =
    config.address === member.address || (isOnly && config.origins.address === 'default');
  return idFits && addressFits;
}
