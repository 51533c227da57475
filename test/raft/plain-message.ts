import type { PeerMessage } from '../../src/raft/messages.ts';
import type { ServerId } from '../../src/raft/types.ts';
import { index, type TestServer } from './cluster.ts';

/**
 * If the sender is in `plain`, converts its message to what a C dqlite server would send. Such a
 * server sends 0 as the round number, which dqlited uses to match responses to requests. Its
 * responses also report the last index of its whole log.
 */
export function plainly(message: PeerMessage, from: TestServer, plain: Set<ServerId>): PeerMessage {
  if (!plain.has(from.id)) return message;
  if (message.kind === 'appendEntries')
    return { ...message, round: 0, timeoutStep: 0, wantsStanding: undefined };
  if (message.kind !== 'appendEntriesResult') return message;
  const last = from.disk.entries.at(-1)?.index ?? from.disk.snapshot?.meta.index ?? index(0);
  const lastIndex =
    message.rejected === 0 ? index(Math.max(last, message.lastIndex)) : message.lastIndex;
  return { ...message, round: 0, lastIndex, standing: undefined };
}
