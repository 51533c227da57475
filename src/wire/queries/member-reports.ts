import type { Server } from '../../protocol/log.ts';
import type { ContactFailure, Report } from '../../protocol/report.ts';
import type { MemberLog } from '../../protocol/responses.ts';
import type { Dial } from '../socket.ts';
import { Cluster, describeServer, isUnknownRequest, membersKnownBy, reportOf } from './cluster.ts';
import { contactFailureOf } from './contact-failure.ts';

/** How long to wait for the other servers to respond. */
const timeoutMs = 2000;

/**
 * The outcome of asking the other members for their reports, by member id. Each field is documented
 * under the same name in `OverviewDependencies`.
 */
export interface MemberResponses {
  readonly reports: ReadonlyMap<bigint, Report | null>;
  readonly empty: ReadonlySet<bigint>;
  readonly expired: ReadonlySet<bigint>;
  readonly foreign: ReadonlySet<bigint>;
  readonly failures: ReadonlyMap<bigint, ContactFailure>;
}

/** Requests a report from every member except `self`. */
export async function reportsOfMembers(
  servers: readonly Pick<Server, 'id' | 'address'>[],
  self: Report,
  dial: Dial,
): Promise<MemberResponses> {
  const signal = AbortSignal.timeout(timeoutMs);
  const reports = new Map<bigint, Report | null>([[self.id, self]]);
  const empty = new Set<bigint>();
  const expired = new Set<bigint>();
  const foreign = new Set<bigint>();
  const failures = new Map<bigint, ContactFailure>();
  // An empty server calls itself a member as soon as it tries to join, even if it finds no leader.
  const hasNoLog = async (address: string): Promise<boolean> =>
    (await membersKnownBy(address, signal, dial).catch(() => undefined))?.length === 0;
  const ask = async ({ id, address }: Pick<Server, 'id' | 'address'>): Promise<void> => {
    try {
      const report = await reportOf(address, undefined, signal, dial);
      // Compare cluster names, because a matching id and address do not prove that a server still
      // belongs to this cluster. After `dqlited recover`, a server keeps its id and address but
      // belongs to a cluster with a new name.
      if (isForeign(report, self)) foreign.add(id);
      else if (report.isClone) failures.set(id, { step: 'response', reason: 'a clone responds' });
      // Accept the report only if the id matches. Otherwise a different server has taken over the
      // member's address, and the member is treated as unreachable.
      else if (report.id === id) reports.set(id, report);
      else if (report.state === 'empty' || (await hasNoLog(address))) empty.add(id);
      else failures.set(id, { step: 'response', reason: `server ${report.id} responds instead` });
    } catch (error) {
      if (hasExpiredCertificate(error)) expired.add(id);
      if (!isUnknownRequest(error)) return void failures.set(id, contactFailureOf(error as Error));
      const responses = await describeServer(address, signal, dial).catch(() => undefined);
      if (responses !== undefined) reports.set(id, null);
    }
  };
  await Promise.all(servers.filter(({ id }) => id !== self.id).map(ask));
  return { reports, empty, expired, foreign, failures };
}

/**
 * Fetches a server's report. Returns undefined if the server is too old to have one, and rejects if
 * it does not respond.
 */
export function reportIfSupported(address: string, dial: Dial): Promise<Report | undefined> {
  return reportOf(address, undefined, AbortSignal.timeout(timeoutMs), dial).catch((error) => {
    if (isUnknownRequest(error)) return undefined;
    throw error;
  });
}

/** Returns those of the addresses at which a server of a cluster other than `self`'s responds. */
export async function foreignAddresses(
  addresses: readonly string[],
  self: Report,
  dial: Dial,
): Promise<string[]> {
  const signal = AbortSignal.timeout(timeoutMs);
  const reports = await Promise.all(
    addresses.map((address) => reportOf(address, undefined, signal, dial).catch(() => undefined)),
  );
  return addresses.filter((_, at) => isForeign(reports[at], self));
}

function isForeign(report: Report | undefined, self: Report): boolean {
  return Boolean(report?.cluster && self.cluster && report.cluster !== self.cluster);
}

/** Fetches the leader's list of members. Returns undefined if the leader does not respond. */
export async function membersFromLeader(
  address: string,
  dial: Dial,
): Promise<readonly Server[] | undefined> {
  return new Cluster([address], dial).members(AbortSignal.timeout(timeoutMs)).then(
    ({ members }) => members as readonly Server[],
    () => undefined,
  );
}

/** Returns whether the TLS handshake with a server fails because its certificate has expired. */
export function presentsExpiredCertificate(address: string, dial: Dial): Promise<boolean> {
  const signal = AbortSignal.timeout(timeoutMs);
  return reportOf(address, undefined, signal, dial).then(() => false, hasExpiredCertificate);
}

function hasExpiredCertificate(error: unknown): boolean {
  const cause = error instanceof Error ? error.cause : undefined;
  return (cause as NodeJS.ErrnoException | undefined)?.code === 'CERT_HAS_EXPIRED';
}

/**
 * Fetches each member's replication progress from the leader. Returns an empty list if the leader
 * does not respond.
 */
export async function logsFromLeader(address: string, dial: Dial): Promise<readonly MemberLog[]> {
  return new Cluster([address], dial).logs(AbortSignal.timeout(timeoutMs)).catch(() => []);
}
