/**
 * The part of a start that changes nothing, which is all of `start --dry-run`. Every refusal of the
 * settings belongs here.
 */
import { readKeyring } from '../archive/format/keyring.ts';
import type { Logger } from '../base/logger.ts';
import { ownAddress, resolveWithin, withNewAddress } from '../cluster/forming/own-entry.ts';
import { listeningAddress } from '../cluster/forming/own-name.ts';
import {
  type InvitedConfig,
  needsCertificate,
} from '../cluster/members/identity/get-certificate.ts';
import type { IdentityPlan } from '../cluster/members/identity/identity.ts';
import { checkOwnAddress } from '../cluster/members/identity/own-address.ts';
import {
  checkMembership,
  type PortProtection,
  protectPort,
} from '../cluster/members/identity/port-protection.ts';
import { Listener } from '../frontends/dqlite/listener.ts';
import { DescriptorBudget } from '../runtime/process/descriptor-budget.ts';
import { ClientAccess } from '../security/access/client-access.ts';
import type { HttpTls } from '../security/tls/http-tls.ts';
import { openHttpTls, openTls } from '../security/tls/open-tls.ts';
import type { ServerTls } from '../security/tls/server-tls.ts';
import type { Config } from '../settings/config.ts';
import type { DirectoryView } from '../storage/directory/directory.ts';
import type { Disk } from '../storage/disk/disk.ts';
import { type LoadedSql, loadSql } from './load-sql.ts';
import { planPinnedIdentity } from './manual-moves.ts';

/** Repeats a lookup of one of this server's names until it succeeds. See `untilResolved`. */
export type AwaitName = <T>(attempt: (signal: AbortSignal) => Promise<T>) => Promise<T>;

/** What a start and a dry run do differently. */
export interface StartSite {
  readonly directory: DirectoryView;
  readonly disk: Disk;
  readonly logger: Logger;
  readonly awaitName: AwaitName;
  bind(listener: Listener, address: string): Promise<void>;
  /** Undefined in a dry run, because a join token works only once. */
  readonly getCertificate: ((config: InvitedConfig) => Promise<void>) | undefined;
}

/** A server's ports, and what protects them. */
export interface Ports {
  readonly access: ClientAccess;
  readonly descriptors: DescriptorBudget;
  readonly listener: Listener;
  /** The address for `listener`, with its name resolved. */
  readonly listen: string;
  readonly httpListener: Listener;
  /** The --http address, if one is set, with its name resolved. */
  readonly httpListen: string | undefined;
  readonly protection: PortProtection;
  /** Undefined if this server has no certificate. */
  readonly tls: ServerTls | undefined;
  /** Undefined unless the --http address has its own certificate. */
  readonly httpTls: HttpTls | undefined;
}

/**
 * The first step, which needs no data directory. It tries the operator's code and the archive's key,
 * and returns the configuration with this server's own address.
 */
export async function checkSettings(
  given: Config,
  awaitName: AwaitName,
): Promise<{ readonly config: Config; readonly loaded: LoadedSql | undefined }> {
  const loaded = await loadSql(given);
  if (given.backupTo !== undefined) readKeyring(given.backupKeyFile);
  const address = await awaitName((signal) => ownAddress(given, resolveWithin(signal)));
  return { config: { ...given, address }, loaded };
}

/**
 * The second step. It loads the certificates, decides on this server's identity, and checks that it may
 * listen on its address. The caller must close the ports.
 */
export async function planStart(
  given: Config,
  { awaitName, bind, directory, disk, getCertificate, logger }: StartSite,
): Promise<{ readonly ports: Ports; readonly plan: IdentityPlan }> {
  const access = await ClientAccess.open(given, logger);
  const descriptors = new DescriptorBudget();
  const { maxConnections } = given;
  const listening = { descriptors, lockout: access.lockout, logger, maxConnections };
  const listener = new Listener({ ...listening, flags: '--listen or --address' });
  const httpListener = new Listener({ ...listening, flags: '--http' });
  let tls: ServerTls | undefined;
  let httpTls: HttpTls | undefined;
  try {
    const config = await withNewAddress(given, (await directory.identity())?.address);
    const resolve = (address: string) => awaitName((signal) => listeningAddress(address, signal));
    let resolved: string | undefined;
    const listenFor = async (address: string): Promise<string> => {
      resolved ??= await resolve(config.listen ?? address);
      return resolved;
    };
    // An address cannot change once it is in a certificate or other servers know it, so verify
    // beforehand that it is usable.
    const claim = async (address: string): Promise<void> => {
      await awaitName((signal) => checkOwnAddress(address, config.listen, signal));
      const listen = await listenFor(address);
      protectPort(config, listen);
      await bind(listener, listen);
    };
    const isInvited = needsCertificate(config);
    if (isInvited) {
      await claim(config.address);
      await getCertificate?.(config);
    }
    if (!isInvited || getCertificate) tls = await openTls(config, access.audit, logger);
    httpTls = await openHttpTls(config, access.audit, logger);
    await checkMembership(config, access);
    const plan = await planPinnedIdentity(config, directory, disk, claim);
    const listen = await listenFor(plan.identity.address);
    const protection = protectPort(config, listen);
    const httpListen = config.http === undefined ? undefined : await resolve(config.http);
    const listeners = { listener, listen, httpListener, httpListen };
    return { ports: { ...listeners, access, descriptors, protection, tls, httpTls }, plan };
  } catch (error) {
    await closePorts({ access, listener, httpListener, tls, httpTls });
    throw error;
  }
}

/** Closes all connections, and stops watching the access file, the keys and the certificates. */
export async function closePorts(
  ports: Pick<Ports, 'access' | 'httpListener' | 'httpTls' | 'listener' | 'tls'>,
): Promise<void> {
  const { access, httpListener, httpTls, listener, tls } = ports;
  listener.stopAccepting();
  httpListener.stopAccepting();
  access.close();
  tls?.close();
  httpTls?.close();
  await Promise.all([listener.closeConnections(), httpListener.closeConnections()]);
}
