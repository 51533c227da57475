import { DqliteError } from '../../base/errors.ts';
import { supports } from '../../protocol/capabilities.ts';
import type { Server } from '../../protocol/log.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { ClusterView } from '../ports/cluster-view.ts';

/**
 * Checks that every member would enforce a lease as the leader. The members that have passed are
 * recorded along with the leases, so that they need not be running when the next one is granted.
 * @throws DqliteError `noLeases`, `leasesUnconfirmed`
 */
export async function checkMembers(
  machine: SqlStateMachine,
  cluster: ClusterView,
  members: readonly Server[],
): Promise<void> {
  const { leaseSupport } = machine;
  const recorded = machine.leases.newest.members;
  await Promise.all(
    members.map(async ({ address, id }) => {
      const isKnown = leaseSupport.get(id) ?? recorded.includes(String(id));
      if (isKnown) return;
      const found = await cluster.serverAt(address);
      if (found !== 'stalled' && found?.id === id) leaseSupport.set(id, supports(found, 'leases'));
      const enforces = leaseSupport.get(id);
      if (enforces === undefined) throw DqliteError.of('leasesUnconfirmed', address);
      if (!enforces) throw DqliteError.of('noLeases', `upgrade ${address}`);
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
  if (found === 'stalled' || !supports(found, 'leases'))
    throw DqliteError.of(
      'noLeases',
      `${address} is older or not running, and a database is leased`,
    );
  machine.leaseSupport.set(id, true);
}
