import type { PeerMessage } from '../../src/raft/messages.ts';
import type { ServerId } from '../../src/raft/types.ts';
import { index, type TestServer } from './cluster.ts';

/** Changes a message into that of a C server: without a round, and with the end of the whole log in answers. */
export function plainly(message: PeerMessage, from: TestServer, plain: Set<ServerId>): PeerMessage {
  if (!plain.has(from.id)) return message;
  if (message.kind === 'appendEntries') return { ...message, round: 0, timeoutStep: 0 };
  if (message.kind !== 'appendEntriesResult') return message;
  const last = from.disk.entries.at(-1)?.index ?? from.disk.snapshot?.meta.index ?? index(0);
  const lastIndex =
    message.rejected === 0 ? index(Math.max(last, message.lastIndex)) : message.lastIndex;
  return { ...message, round: 0, lastIndex };
}
