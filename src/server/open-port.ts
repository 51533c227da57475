import type { Dial } from '../../packages/client/src/socket.ts';
import { withNewAddress } from '../cluster/forming/own-entry.ts';
import { getCertificate } from '../cluster/members/get-certificate.ts';
import { establishIdentity } from '../cluster/members/identity.ts';
import { checkOwnAddress } from '../cluster/members/own-address.ts';
import { type PortProtection, protectPort } from '../cluster/members/port-protection.ts';
import type { Listener } from '../frontends/dqlite/listener.ts';
import { connectTo } from '../native/endpoints.ts';
import type { ServerLog } from '../operations/observe/server-log.ts';
import type { Config } from '../operations/settings/config.ts';
import type { ClientAccess } from '../security/access/client-access.ts';
import type { HttpTls } from '../security/tls/http-tls.ts';
import { openHttpTls, openTls } from '../security/tls/open-tls.ts';
import type { ServerTls } from '../security/tls/server-tls.ts';
import type { Identity } from '../storage/directory/app-files.ts';
import type { DataDirectory } from '../storage/directory/directory.ts';
import type { Disk } from '../storage/disk/disk.ts';

/** The dependencies of `openPort`. */
export interface OpenPortDependencies {
  readonly access: ClientAccess;
  readonly config: Config;
  readonly directory: DataDirectory;
  readonly disk: Disk;
  readonly listener: Listener;
  readonly logger: ServerLog;
}

/** Who this server is, and how it speaks with others. */
export interface OpenedPort {
  readonly identity: Identity;
  readonly protection: PortProtection;
  /** Undefined: this server has no certificate. */
  readonly tls: ServerTls | undefined;
  /** Undefined: the address of --http has no certificate of its own. */
  readonly httpTls: HttpTls | undefined;
  /** Connects to other servers. */
  readonly dial: Dial;
}

/** Reads the certificates, finds out who this server is, and checks that it may and can listen on its address. */
export async function openPort({
  access,
  config: given,
  directory,
  disk,
  listener,
  logger,
}: OpenPortDependencies): Promise<OpenedPort> {
  const config = await withNewAddress(given, (await directory.identity())?.address);
  await getCertificate(config, listener, logger);
  const tls = await openTls(config, access.audit, logger);
  const httpTls = await openHttpTls(config, access.audit, logger);
  const protect = (address: string, isNew: boolean) =>
    protectPort({ config, listen: config.listen ?? address, directory, isNew, logger });
  let protection: PortProtection | undefined;
  // Other servers will know the address, so it cannot change later. First make sure that this server can use it.
  const identity = await establishIdentity(config, directory, disk, async (address) => {
    await checkOwnAddress(address, config.listen);
    protection = await protect(address, true);
    await listener.open(config.listen ?? address);
  });
  protection ??= await protect(identity.address, false);
  return { identity, protection, tls, httpTls, dial: tls?.dial ?? connectTo };
}
