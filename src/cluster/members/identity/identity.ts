import { isLocal } from '../../../base/address.ts';
import type { ServerId } from '../../../base/ids.ts';
import type { Server } from '../../../protocol/log.ts';
import { StartFailure } from '../../../runtime/process/start-failure.ts';
import type { Config } from '../../../settings/config.ts';
import { type Identity, isMoving, markMoving } from '../../../storage/directory/app-files.ts';
import {
  bootstrap,
  generatedServerId,
  isFresh,
  newClusterName,
} from '../../../storage/directory/bootstrap.ts';
import type { DataDirectory, DirectoryView } from '../../../storage/directory/directory.ts';
import { clearUnadmitted } from '../../../storage/directory/unadmitted.ts';
import type { Disk } from '../../../storage/disk/disk.ts';
import { salvageAdvice } from '../../../storage/recovery/findings.ts';
import { identityFindings, inspectDirectory } from '../../../storage/recovery/inspect.ts';
import { setWrongDataAside } from './divergence.ts';
import { leaveOwnCluster, mustLeaveOwnCluster } from './leave-own-cluster.ts';
import { discardDamagedVote, requireAdmissionIfEmpty } from './lost-state.ts';
import { moveAdvice } from './move-advice.ts';

/**
 * The id of the server that bootstraps a cluster, unless --id is given. C dqlite servers use the
 * same id.
 */
const firstId = 1n as ServerId;
const nanosecondsPerMs = 1_000_000n;

/** This server's id and address, and the changes that make the data directory agree with them. */
export interface IdentityPlan {
  readonly identity: Identity;
  store(directory: DataDirectory): Promise<void>;
}

/** The checks of an address, which reject if the server must not use it. */
export interface AddressChecks {
  /** Called with an address that is not stored yet. Rejects if this server cannot be reached there. */
  claim(address: string): Promise<void>;
  /** Called with the address of a server that keeps its directory's data, whether new or stored. */
  checkMove(address: string): Promise<void>;
}

/** Completes the repairs that an earlier run has arranged. Call this before `planIdentity`. */
export async function finishRepairs(directory: DataDirectory, disk: Disk): Promise<void> {
  await setWrongDataAside(directory, disk);
  await discardDamagedVote(directory, disk);
}

/**
 * Decides on this server's id and address, and changes nothing. On first startup, they are taken from
 * the configuration, and the plan prepares the directory either to bootstrap a new cluster or to wait
 * until the server is added to one. Later startups read the id and address from the directory.
 *
 * If the configuration has a new address, it replaces the stored one: this server rejoins its
 * cluster, and the leader updates the address. If there are other members, that requires --cluster or
 * --join. Without either, they cannot be notified, so startup fails.
 *
 * @throws StartFailure if the configuration conflicts with the data directory
 */
export async function planIdentity(
  config: Config,
  directory: DirectoryView,
  disk: Disk,
  checks: AddressChecks,
): Promise<IdentityPlan> {
  const startsOver = await mustLeaveOwnCluster(config, directory, disk);
  const { identity, store } =
    (startsOver ? undefined : await planReturn(config, directory, disk, checks)) ??
    (await planFirstStart(config, directory, disk, checks));
  return {
    identity,
    async store(locked) {
      if (startsOver) await leaveOwnCluster(locked, disk);
      await store(locked);
      await requireAdmissionIfEmpty(config, locked, disk, identity);
    },
  };
}

/** Returns whether the directory's server has been in a cluster, so that it must not be added again. */
export async function wasMember(directory: DirectoryView, disk: Disk): Promise<boolean> {
  const [own, fresh] = await Promise.all([directory.identity(), isFresh(disk, directory.path)]);
  if (own === undefined) return !fresh;
  if (!(await directory.joining()) || (await isMoving(directory.path, own.id))) return true;
  // A new server may have received the log of the member that it is going to replace.
  return !fresh && (await membersInLog(directory, disk)).some(({ id }) => id === own.id);
}

/** Returns the members according to the log. This reads all files, so an ordinary start avoids it. */
export async function membersInLog(
  directory: DirectoryView,
  disk: Disk,
): Promise<readonly Server[]> {
  return (await inspectDirectory(disk, directory.path)).configuration?.value.servers ?? [];
}

/**
 * Returns this server's entry in its log if that lists no other member. cluster.yaml is no proof,
 * because it lists only this server until the first entries have arrived.
 */
export async function onlyMember(
  directory: DirectoryView,
  disk: Disk,
): Promise<Server | undefined> {
  if ((await directory.cluster())?.length !== 1) return undefined;
  const [first, second] = await membersInLog(directory, disk);
  return second === undefined && first?.id === (await directory.identity())?.id ? first : undefined;
}

/** Plans the start of the server that the directory belongs to. Returns undefined if there is none. */
async function planReturn(
  config: Config,
  directory: DirectoryView,
  disk: Disk,
  checks: AddressChecks,
): Promise<IdentityPlan | undefined> {
  const fresh = await isFresh(disk, directory.path);
  const remembered = await directory.identity();
  if (remembered === undefined) {
    if (fresh) return undefined;
    const identity = await memberInLog(config, directory, disk, checks);
    return { identity, store: (locked) => locked.writeIdentity(identity) };
  }
  const contradiction = contradictionOf(config, directory.path, remembered);
  if (contradiction === undefined) {
    if (!fresh && !(await directory.joining())) await checkOwnId(directory, disk, remembered);
    // An unfinished move, an older release or an editor may have stored another address already.
    await checks.checkMove(remembered.address);
    return { identity: remembered, store: async () => {} };
  }
  const isMember = await wasMember(directory, disk);
  if (isMember && (await mayMove(config, directory, disk, remembered))) {
    await checks.checkMove(config.address);
    await checks.claim(config.address);
    const identity = { ...remembered, address: config.address };
    return {
      identity,
      async store(locked) {
        // Write the `joining` marker, which makes the server announce its address to the cluster at
        // startup, before storing the new address. Otherwise, after a crash between the two writes,
        // the server would never announce that address.
        await markMoving(locked.path, identity.id);
        await locked.writeIdentity(identity);
      },
    };
  }
  if (!fresh)
    throw new StartFailure(await withDamageHint(contradiction, directory, disk, remembered));
  if (isMember) throw new StartFailure(contradiction);
  return undefined;
}

async function planFirstStart(
  config: Config,
  directory: DirectoryView,
  disk: Disk,
  { claim }: AddressChecks,
): Promise<IdentityPlan> {
  const { address, bootstrap: mayFound, cluster, join } = config;
  const foundsAlone =
    mayFound && join === undefined && cluster === undefined && !(await directory.joining());
  if (foundsAlone && config.witness) {
    throw new StartFailure(
      'a witness cannot form a cluster on its own: give it --cluster or --join',
    );
  }
  await claim(address);
  if (foundsAlone && !isLocal(address)) throw new StartFailure(needsCluster(address));
  // Ignore --id with --cluster: a server that has lost its data restarts with the same settings,
  // and must not reuse its id.
  const id = cluster === undefined ? (config.id as ServerId | undefined) : undefined;
  if (foundsAlone) {
    const first = { id: id ?? firstId, address };
    return {
      identity: first,
      async store(locked) {
        await locked.writeFounding({ cluster: newClusterName(), founders: [] });
        await clearUnadmitted(disk, locked.path);
        // Write the log before the identity. After a crash, a directory with an identity but no log
        // would be mistaken for that of a joining server.
        await bootstrap(disk, locked.path, { servers: [{ ...first, role: 'voter' }] });
        await locked.writeIdentity(first);
      },
    };
  }
  const nanoseconds = BigInt(Date.now()) * nanosecondsPerMs;
  const added = { id: id ?? generatedServerId(address, nanoseconds), address };
  return {
    identity: added,
    async store(locked) {
      // Write the `joining` marker, which records that this server is waiting to be added to an
      // existing cluster, before the identity. Otherwise, a restart after a crash could bootstrap a
      // new cluster.
      await locked.markJoining(true);
      await locked.writeIdentity(added);
    },
  };
}

/**
 * Builds the error message for a server that has no data and was not given a cluster. A server that
 * is reachable from other machines requires --cluster, so that it cannot bootstrap a second cluster
 * after losing its data.
 */
function needsCluster(address: string): string {
  return `this server has no data, and does not know its cluster: start all servers of the cluster with the same --cluster ${address},HOST2:PORT,HOST3:PORT (for a cluster of one: --cluster ${address})`;
}

/**
 * Returns true if this server may switch to a new address: its id must be unchanged, and it must
 * know which servers to notify, if there are any.
 */
async function mayMove(
  { cluster, id, join }: Config,
  directory: DirectoryView,
  disk: Disk,
  remembered: Identity,
): Promise<boolean> {
  if (id !== undefined && cluster === undefined && id !== remembered.id) return false;
  const member = await onlyMember(directory, disk);
  if (member === undefined) return (cluster ?? join) !== undefined;
  // Outside a move, any other address in info.yaml is a sign of damage.
  return member.address === remembered.address || directory.joining();
}

/**
 * Returns a message for the operator if the configured id or address conflicts with the data
 * directory, and undefined otherwise.
 */
function contradictionOf(
  config: Config,
  path: string,
  { id, address }: Identity,
): string | undefined {
  const owner = `${path} belongs to server ${id} at ${address}`;
  if (config.id !== undefined && config.cluster === undefined && config.id !== id) {
    return `${owner}: omit --id, or choose another --data-dir`;
  }
  if (config.origins.address === 'default' || config.address === address) return undefined;
  const list = ', and with the other servers in --cluster or --join';
  return `${owner}, and the cluster uses this address: start it with --address ${address} (and --listen, if it must listen on another address). ${moveAdvice(path, id, config.address, list)}`;
}

/** @throws StartFailure if the other files prove that the ID in info.yaml is damaged */
async function checkOwnId(directory: DirectoryView, disk: Disk, self: Identity): Promise<void> {
  const { path } = directory;
  const members = (await directory.cluster()) ?? [];
  if (members.some(({ id }) => id === self.id)) return;
  const { configuration, votedFor } = await inspectDirectory(disk, path);
  const inLog = configuration?.value ?? { servers: members };
  const [found] = identityFindings(path, self, inLog, { members, votedFor });
  if (found?.severity !== 'error') return;
  throw new StartFailure(`${found.what}. ${found.nextStep}. ${salvageAdvice(path)}`);
}

/** info.yaml has no checksum, so damage to it can pass for a wrong --id or --address. */
async function withDamageHint(
  contradiction: string,
  directory: DirectoryView,
  disk: Disk,
  { id, address }: Identity,
): Promise<string> {
  const members = await membersInLog(directory, disk);
  if (members.some((member) => member.id === id && member.address === address)) {
    return contradiction;
  }
  return `${contradiction}. However, its log does not list that server (${listed(members)}), so first check whether info.yaml is damaged, and correct it. ${salvageAdvice(directory.path)}`;
}

function listed(members: readonly Server[]): string {
  return members.map(({ id, address }) => `${id} at ${address}`).join(', ') || 'no members';
}

/**
 * Determines this server's id and address for a directory that contains only a log, as written by C
 * dqlite without go-dqlite. They are taken from the member in the log that matches the
 * configuration.
 */
async function memberInLog(
  config: Config,
  directory: DirectoryView,
  disk: Disk,
  checks: AddressChecks,
): Promise<Identity> {
  const members = await membersInLog(directory, disk);
  const found = members.filter((member) => fits(member, config, members.length === 1));
  const [member] = found;
  if (member !== undefined && found.length === 1) {
    await checks.checkMove(member.address);
    return { id: member.id, address: member.address };
  }
  if (config.id !== undefined) {
    await checks.checkMove(config.address);
    await checks.claim(config.address);
    return { id: config.id as ServerId, address: config.address };
  }
  throw new StartFailure(
    `${directory.path} does not record which member it belongs to (${listed(members)}): pass this server's --id and --address. ${salvageAdvice(directory.path)}`,
  );
}

/** Returns whether the configured id and address are consistent with this server being `member`. */
function fits(member: Server, config: Config, isOnly: boolean): boolean {
  const idFits = config.id === undefined || config.id === member.id;
  const addressFits =
    config.address === member.address || (isOnly && config.origins.address === 'default');
  return idFits && addressFits;
}
