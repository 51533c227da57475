import {
  type OwnPagesUse,
  SnapshotAssembly,
} from '../../../src/cluster/catch-up/snapshot-assembly.ts';
import { SnapshotOffer } from '../../../src/cluster/catch-up/snapshot-offer.ts';
import type { SnapshotMessage } from '../../../src/protocol/snapshot-messages.ts';
import type { RaftStore } from '../../../src/raft/ports.ts';
import type { Snapshot, Term } from '../../../src/raft/types.ts';
import { hurriedClock } from '../../support/hurried-clock.ts';

/** The ways in which a test can interfere with an exchange. */
export interface Disturbance {
  /**
   * Called with each of the leader's messages, and may replace it. Throwing cuts the connection.
   */
  readonly onMessage?: (message: SnapshotMessage) => SnapshotMessage;
  readonly use?: OwnPagesUse;
}

/**
 * Sends a snapshot to a store, as one server would to another. Returns the received snapshot, and
 * the total size of the pages that had to be sent because the store did not already have them.
 */
export async function exchange(
  { data, meta }: Snapshot,
  store: Pick<RaftStore, 'receiveSnapshot'>,
  { onMessage = (message) => message, use }: Disturbance = {},
): Promise<{ readonly received: Snapshot; readonly lackedBytes: number }> {
  const header = {
    kind: 'installSnapshot',
    term: 1 as Term,
    lastIndex: meta.index,
    lastTerm: meta.term,
    configurationIndex: meta.configurationIndex,
    configuration: meta.configuration,
    dataSize: data.sizeBytes,
  } as const;
  const clock = { ...hurriedClock, after: () => ({ cancel: () => {} }) };
  const assembly = new SnapshotAssembly(
    { ...header, kind: 'offerSnapshot', offer: 1 },
    (response) => offer.responded(response),
    use,
  );
  const write = async (sent: SnapshotMessage): Promise<void> => {
    const message = onMessage(sent);
    if (message.kind !== 'offerSnapshot' && message.kind !== 'lackingPages') {
      assembly.receive(message);
    }
  };
  const offer = new SnapshotOffer({
    clock,
    data,
    header,
    write,
    offer: 1,
    responseTimeoutMs: 1000,
  });
  const receiving = store.receiveSnapshot(meta, (own) => assembly.content(own));
  let wholeBytes = 0;
  async function* whole(): AsyncGenerator<Uint8Array> {
    for await (const contents of data.chunks()) {
      onMessage({ kind: 'pageContents', term: header.term, chunk: 0, contents });
      wholeBytes += contents.length;
      yield contents;
    }
  }
  const sending = offer.send().then(
    (isDone) => {
      if (!isDone) assembly.receiveWhole(whole());
    },
    (error: unknown) => assembly.fail(error as Error),
  );
  const [received] = await Promise.allSettled([receiving, sending]);
  if (received.status === 'rejected') throw received.reason;
  return { received: received.value, lackedBytes: offer.lackedBytes + wholeBytes };
}
