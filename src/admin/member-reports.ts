import type { Dial } from '../../packages/client/src/socket.ts';
import type { Server } from '../protocol/log.ts';
import type { Report } from '../protocol/report.ts';
import type { MemberLog } from '../protocol/responses.ts';
import { Cluster, describeServer, isUnknownRequest, reportOf } from './cluster.ts';

/** How long the other servers may take to answer. */
const TIMEOUT_MS = 2000;

/** What the members have answered. `OverviewDependencies` explains the fields. */
export interface MemberAnswers {
  readonly reports: ReadonlyMap<bigint, Report | null>;
  readonly empty: ReadonlySet<bigint>;
  readonly expired: ReadonlySet<bigint>;
}

/** Asks all members, except the one that is `self`, for a report. */
export async function reportsOfMembers(
  servers: readonly Pick<Server, 'id' | 'address'>[],
  self: Report,
  dial: Dial,
): Promise<MemberAnswers> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const reports = new Map<bigint, Report | null>([[self.id, self]]);
  const empty = new Set<bigint>();
  const expired = new Set<bigint>();
  const ask = async ({ id, address }: Pick<Server, 'id' | 'address'>): Promise<void> => {
    try {
      const report = await reportOf(address, undefined, signal, dial);
      // Another server may have the address now: then the member itself does not answer.
      if (report.id === id) reports.set(id, report);
      else if (report.state === 'empty') empty.add(id);
    } catch (error) {
      if (hasExpiredCertificate(error)) expired.add(id);
      if (!isUnknownRequest(error)) return;
      const answers = await describeServer(address, signal, dial).catch(() => undefined);
      if (answers !== undefined) reports.set(id, null);
    }
  };
  await Promise.all(servers.filter(({ id }) => id !== self.id).map(ask));
  return { reports, empty, expired };
}

function hasExpiredCertificate(error: unknown): boolean {
  const cause = error instanceof Error ? error.cause : undefined;
  return (cause as NodeJS.ErrnoException | undefined)?.code === 'CERT_HAS_EXPIRED';
}

/** What the leader knows of the logs of all members. Empty when it does not answer. */
export async function logsFromLeader(address: string, dial: Dial): Promise<readonly MemberLog[]> {
  return new Cluster([address], dial).logs(AbortSignal.timeout(TIMEOUT_MS)).catch(() => []);
}
