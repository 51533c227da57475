import { DqliteError } from '../../base/errors.ts';
import type { Leader } from '../../gateway/ports/cluster-view.ts';
import type { Session } from '../../gateway/sessions/session.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { StartReading } from '../../runtime/sockets/reading.ts';
import { openSocket } from '../../wire/cluster-guard.ts';
import type { Dial } from '../../wire/socket.ts';
import { Relay } from './relay.ts';

/** The time limit for connecting to the leader and introducing the client. */
const openMs = 3000;

export interface RelayDependencies {
  /** Opens connections to other servers. */
  readonly dial: Dial;
  readonly startReading: StartReading;
}

/**
 * Opens a session on the leader for the client of `session`. The relay closes if the cluster
 * replaces that leader for being silent. A leader that merely steps down tells the client itself.
 * @throws DqliteError, which is `notLeader` if another attempt may succeed
 */
export async function openRelay(
  { dial, startReading }: RelayDependencies,
  session: Session,
  leader: Leader,
  usesTls: boolean,
): Promise<Relay> {
  const { consensus, machine } = session.shared;
  const { term } = consensus.latest;
  const dialing = new AbortController();
  let relay: Relay | undefined;
  const giveUp = (): void => {
    dialing.abort(new DOMException('no response', 'TimeoutError'));
    relay?.close();
  };
  const timer = setTimeout(giveUp, openMs).unref();
  const stopListening = machine.listen({
    transition: () => {
      if (consensus.latest.term > term && consensus.latest.silentLeader === leader.id) giveUp();
    },
  });
  try {
    relay = new Relay(await openSocket(leader.address, dialing.signal, dial), startReading);
    await relay.introduce(session.version, introductionOf(session, leader, usesTls));
    relay.socket.once('close', stopListening);
    return relay;
  } catch (error) {
    stopListening();
    relay?.close();
    if (error instanceof DqliteError) throw error;
    const { message } = error as Error;
    throw DqliteError.of('notLeader', `cannot relay to ${leader.address} (${message})`);
  } finally {
    clearTimeout(timer);
  }
}

function introductionOf(
  { identity: { grant = '', name, proof }, output, replies, shared: { server } }: Session,
  leader: Leader,
  usesTls: boolean,
): RequestOf<'relayFor'> {
  return {
    kind: 'relayFor',
    format: 0n,
    cluster: server.clusterName?.() ?? '',
    relay: server.id,
    leader: leader.id,
    client: { address: output.client, name, proof, grant, usesTls: Number(usesTls) },
    isPythonDriver: Number(replies.isPythonDriver),
  };
}
