import { DqliteError } from '../../base/errors.ts';
import type { ClusterView } from '../../gateway/ports/cluster-view.ts';
import { hasExtensions } from '../../protocol/capabilities.ts';
import type { Server } from '../../protocol/log.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';

/**
 * Checks that no member is known to lack the page requests. An unreachable member does not count, or
 * one failed server would stop all applications.
 * @throws DqliteError `noPageAccess`
 */
export function checkPageAccess(machine: SqlStateMachine, members: readonly Server[]): void {
  for (const { address, id } of members) {
    const report = machine.memberCapabilities.get(id);
    if (report !== undefined && !hasExtensions(report))
      throw DqliteError.of('noPageAccess', `upgrade ${address}`);
  }
}

/**
 * Checks that every member would enforce a lease as the leader. The members that have passed are
 * recorded along with the leases, so that they need not be running when the next one is granted.
 * @throws DqliteError `noLeases`, `leasesUnconfirmed`
 */
export async function checkMembers(
  machine: SqlStateMachine,
  cluster: ClusterView,
  members: readonly Server[],
  recorded: readonly string[],
): Promise<void> {
  const reports = machine.memberCapabilities;
  await Promise.all(
    members.map(async ({ address, id }) => {
      const isKnown = reports.has(id)
        ? hasExtensions(reports.get(id))
        : recorded.includes(String(id));
      if (isKnown) return;
      const found = await cluster.serverAt(address);
      if (found !== 'stalled' && found?.id === id) reports.set(id, found);
      if (!reports.has(id)) throw DqliteError.of('leasesUnconfirmed', address);
      if (!hasExtensions(reports.get(id))) throw DqliteError.of('noLeases', `upgrade ${address}`);
    }),
  );
}

/**
 * Checks that a server that is about to be added would enforce the existing leases.
 * @throws DqliteError `noLeases`
 */
export async function checkNewMember(
  machine: SqlStateMachine,
  cluster: ClusterView,
  { address, id }: Pick<Server, 'address' | 'id'>,
): Promise<void> {
  const found = await cluster.serverAt(address);
  if (found === undefined || found === 'stalled' || !hasExtensions(found))
    throw DqliteError.of(
      'noLeases',
      `${address} runs C dqlite or is not running, and a database is leased`,
    );
  machine.memberCapabilities.set(id, found);
}
