import type { Server } from '../../protocol/log.ts';
import type { ClusterView } from './cluster-view.ts';

export interface LeaseHolder {
  readonly id: string;
  /** The name that other writers are told when they are refused. */
  readonly name: string;
}

/** Reserves databases for single writers. The gateway enforces these leases, but does not grant them. */
export interface WriteLeases {
  holderOf(database: string): LeaseHolder | undefined;
  /** Rejects if the server would not enforce the leases. Returns undefined if there are none. */
  checkNewMember(
    server: Pick<Server, 'address' | 'id'>,
    cluster: ClusterView,
  ): Promise<void> | undefined;
}
