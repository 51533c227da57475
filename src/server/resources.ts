import { getCertificate } from '../cluster/members/identity/get-certificate.ts';
import { finishRepairs } from '../cluster/members/identity/identity.ts';
import { connectTo } from '../runtime/native/endpoints.ts';
import type { Identity } from '../storage/directory/app-files.ts';
import { DataDirectory } from '../storage/directory/directory.ts';
import { type OpenedDisk, openDiskFor } from '../storage/disk/open-disk.ts';
import { ClusterGuard } from '../wire/cluster-guard.ts';
import type { Dial } from '../wire/socket.ts';
import { awaitOwnName } from './await-own-name.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { closePorts, type Ports, planStart } from './plan-start.ts';

/** The files and ports that a server holds on its machine, and the identity derived from them. */
export interface Resources extends Ports {
  readonly directory: DataDirectory;
  readonly disk: OpenedDisk;
  readonly identity: Identity;
  /** Connects to any server, such as one that may be a clone or belong to another cluster. */
  readonly dial: Dial;
  /** Connects only to the servers of this server's cluster. */
  readonly memberDial: Dial & { readonly guard: ClusterGuard };
}

/** Locks the data directory, runs `planStart`, and stores this server's identity. */
export async function openResources(deps: DaemonDependencies): Promise<Resources> {
  const { config, logger } = deps;
  const directory = await DataDirectory.open(config.dataDir);
  let opened: Ports | undefined;
  try {
    const disk = await openDiskFor(directory.path, config.diskBackend);
    logger.info(
      { backend: disk.backend, reason: disk.reason },
      'selected the disk backend for the log',
    );
    await finishRepairs(directory, disk.disk);
    const { plan, ports } = await planStart(config, {
      directory,
      disk: disk.disk,
      logger,
      awaitName: (attempt) => awaitOwnName(deps, directory, attempt),
      bind: (listener, address) => listener.open(address),
      getCertificate: (invited) => getCertificate(invited, logger),
    });
    opened = ports;
    await plan.store(directory);
    const connect: Dial = ports.tls?.dial ?? connectTo;
    const dial = Object.assign(connect.bind(undefined), connect, { avoidsRelays: true });
    const memberDial = Object.assign(dial.bind(undefined), dial, { guard: new ClusterGuard() });
    return { ...ports, directory, disk, identity: plan.identity, dial, memberDial };
  } catch (error) {
    if (opened !== undefined) await closePorts(opened);
    await directory.close();
    throw error;
  }
}
