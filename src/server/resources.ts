import { withNewAddress } from '../cluster/forming/own-entry.ts';
import { listeningAddress } from '../cluster/forming/own-name.ts';
import { getCertificate } from '../cluster/members/identity/get-certificate.ts';
import { checkOwnAddress } from '../cluster/members/identity/own-address.ts';
import {
  checkMembership,
  type PortProtection,
  protectPort,
} from '../cluster/members/identity/port-protection.ts';
import { Listener } from '../frontends/dqlite/listener.ts';
import { connectTo } from '../runtime/native/endpoints.ts';
import { DescriptorBudget } from '../runtime/process/descriptor-budget.ts';
import { ClientAccess } from '../security/access/client-access.ts';
import type { HttpTls } from '../security/tls/http-tls.ts';
import { openHttpTls, openTls } from '../security/tls/open-tls.ts';
import type { ServerTls } from '../security/tls/server-tls.ts';
import type { Identity } from '../storage/directory/app-files.ts';
import { DataDirectory } from '../storage/directory/directory.ts';
import { type OpenedDisk, openDiskFor } from '../storage/disk/open-disk.ts';
import { ClusterGuard } from '../wire/cluster-guard.ts';
import type { Dial } from '../wire/socket.ts';
import { awaitOwnName } from './await-own-name.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { establishPinnedIdentity } from './manual-moves.ts';

/** The files and ports that a server holds on its machine, and the identity derived from them. */
export interface Resources {
  readonly access: ClientAccess;
  readonly descriptors: DescriptorBudget;
  readonly directory: DataDirectory;
  readonly disk: OpenedDisk;
  readonly identity: Identity;
  readonly listener: Listener;
  /** The address for `listener`, with its name resolved. */
  readonly listen: string;
  /** Listens on the --http address, if one is set. */
  readonly httpListener: Listener;
  readonly protection: PortProtection;
  /** Undefined if this server has no certificate. */
  readonly tls: ServerTls | undefined;
  /** Undefined unless the --http address has its own certificate. */
  readonly httpTls: HttpTls | undefined;
  /** Connects to any server, such as one that may be a clone or belong to another cluster. */
  readonly dial: Dial;
  /** Connects only to the servers of this server's cluster. */
  readonly memberDial: Dial & { readonly guard: ClusterGuard };
}

/**
 * Locks the data directory, loads the certificates, establishes this server's identity, and checks
 * that listening on its address is both allowed and possible.
 */
export async function openResources(deps: DaemonDependencies): Promise<Resources> {
  const { logger } = deps;
  const access = await ClientAccess.open(deps.config, logger);
  const directory = await DataDirectory.open(deps.config.dataDir);
  const descriptors = new DescriptorBudget();
  const listening = {
    descriptors,
    lockout: access.lockout,
    logger,
    maxConnections: deps.config.maxConnections,
  };
  const listener = new Listener(listening);
  const httpListener = new Listener(listening);
  let tls: ServerTls | undefined;
  let httpTls: HttpTls | undefined;
  try {
    const disk = await openDiskFor(directory.path, deps.config.diskBackend);
    logger.info(
      { backend: disk.backend, reason: disk.reason },
      'selected the disk backend for the log',
    );
    const config = await withNewAddress(deps.config, (await directory.identity())?.address);
    let resolved: string | undefined;
    const listenFor = async (address: string): Promise<string> => {
      resolved ??= await awaitOwnName(deps, directory, (signal) =>
        listeningAddress(config.listen ?? address, signal),
      );
      return resolved;
    };
    const check = async (address: string): Promise<string> => {
      await awaitOwnName(deps, directory, (signal) =>
        checkOwnAddress(address, config.listen, signal),
      );
      return listenFor(address);
    };
    await getCertificate(config, async (address) => listener.open(await check(address)), logger);
    tls = await openTls(config, access.audit, logger);
    httpTls = await openHttpTls(config, access.audit, logger);
    await checkMembership(config, access);
    // The address cannot change once other servers know it, so verify that it is usable before
    // storing it.
    const identity = await establishPinnedIdentity(
      config,
      directory,
      disk.disk,
      async (address) => {
        const listen = await check(address);
        protectPort(config, listen);
        await listener.open(listen);
      },
    );
    const listen = await listenFor(identity.address);
    const protection = protectPort(config, listen);
    const connect: Dial = tls?.dial ?? connectTo;
    const dial = Object.assign(connect.bind(undefined), connect, { avoidsRelays: true });
    return {
      access,
      descriptors,
      directory,
      disk,
      identity,
      listener,
      listen,
      httpListener,
      protection,
      tls,
      httpTls,
      dial,
      memberDial: Object.assign(dial.bind(undefined), dial, { guard: new ClusterGuard() }),
    };
  } catch (error) {
    await closePorts({ access, listener, httpListener, tls, httpTls });
    await directory.close();
    throw error;
  }
}

/** Closes all connections, and stops watching the access file, the keys and the certificates. */
export async function closePorts(
  resources: Pick<Resources, 'access' | 'httpListener' | 'httpTls' | 'listener' | 'tls'>,
): Promise<void> {
  const { access, httpListener, httpTls, listener, tls } = resources;
  listener.stopAccepting();
  httpListener.stopAccepting();
  access.close();
  tls?.close();
  httpTls?.close();
  await Promise.all([listener.closeConnections(), httpListener.closeConnections()]);
}
