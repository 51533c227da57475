import { DqliteError } from '../../base/errors.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { Fork } from '../../replica/fork.ts';
import { checkManages } from '../access/access.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { untilProvenLeader } from './settings.ts';

/**
 * Starts a new session on a private fork of the open database, or on the fork that is open. Like any
 * other copy, a fork takes space outside its database's quota, so the client must be a manager.
 */
export function* fork(session: Session, { format }: RequestOf<'fork'>): Steps {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  yield* untilProvenLeader(session);
  const { clock, machine } = session.shared;
  const open = session.database(0);
  checkManages(session.identity, open.name);
  const fork = open.fork ?? new Fork(machine, open.name, clock);
  // The fork must outlast the change of sessions.
  fork.open();
  try {
    session.reopenOn(fork);
  } finally {
    fork.close();
  }
  session.reply({ kind: 'empty', unused: 0n });
}
