import { DqliteError } from '../../base/errors.ts';
import type { ServerId } from '../../base/ids.ts';
import { hasExtensions } from '../../protocol/capabilities.ts';
import type { Server } from '../../protocol/log.ts';
import { moveRefusal } from '../../protocol/milestones.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { Change } from '../../raft/events.ts';
import type { ClusterView } from '../ports/cluster-view.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { waitForPromise } from '../waiting/waits.ts';
import { change, mustLead } from './cluster.ts';

/**
 * Adds the requesting server to the cluster. If it is already a member and has come back at a new
 * address, updates its address in the configuration.
 */
export function* join(session: Session, { id, address }: RequestOf<'join'>): Steps {
  mustLead(session);
  const { cluster, consensus } = session.shared;
  const { servers } = consensus.latest.configuration;
  const self = { id: id as ServerId, address };
  if (servers.some((server) => server.id === id && server.address === address)) {
    session.reply({ kind: 'empty', unused: 0n });
    return;
  }
  let wanted: Change | undefined;
  let problem: unknown;
  const asked = changeFor(self, servers, cluster).then(
    (found) => {
      wanted = found;
    },
    (error: unknown) => {
      problem = error;
    },
  );
  yield* session.task.pause((task) => waitForPromise(asked, task), undefined);
  if (wanted === undefined) throw problem;
  yield* change(session, wanted);
}

/**
 * Chooses the configuration change that makes the joining server, `self`, a member. Because an
 * address may have been reassigned to a different server, this first asks the servers at the
 * addresses involved to identify themselves.
 * @throws DqliteError if the server cannot join, either now or at all
 */
export async function changeFor(
  self: Pick<Server, 'id' | 'address'>,
  servers: readonly Server[],
  cluster: Pick<ClusterView, 'isConnected' | 'report' | 'serverAt'>,
): Promise<Change> {
  const { address, id } = self;
  const known = servers.find((server) => server.id === id);
  const former = servers.find((server) => server.address === address);
  const [here, there] = await Promise.all([
    cluster.serverAt(address),
    known && cluster.serverAt(known.address),
  ]);
  if (here === 'stalled' || here?.id !== id) throw DqliteError.of('duplicateServerAddress');
  if (known !== undefined) {
    // Do not accept the new address while a process may still be running at the old one. Two
    // servers on copies of the same data directory must not vote under the same id.
    if (there === 'stalled') {
      throw DqliteError.of(
        'duplicateServerId',
        `a process at ${known.address} is listening but not responding: stop it first`,
      );
    }
    if (there?.id === id && there.address === known.address) {
      throw DqliteError.of('duplicateServerId', `it is responding at ${there.address}`);
    }
    const refusal = moveRefusal(await cluster.report(undefined), here);
    if (refusal !== undefined) throw DqliteError.of('duplicateServerId', refusal);
    return { kind: 'move', id, address };
  }
  if (here.wasMember) throw DqliteError.of('serverNotFound', 'it was removed from the cluster');
  const knowsExtensions = hasExtensions(here);
  if (former === undefined) return { kind: 'add', id, address, knowsExtensions };
  // Another member, `former`, is registered at the joining server's address. Either it has lost its
  // data and the joining server replaces it, or it has moved to a new address without announcing
  // that yet. If it is still connected, it has moved.
  if (await cluster.isConnected(former.id)) {
    const owner = `server ${former.id} had it, and still runs elsewhere`;
    throw DqliteError.of('duplicateServerAddress', owner);
  }
  return { kind: 'replace', id: former.id, by: id, knowsExtensions };
}
