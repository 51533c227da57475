import { DqliteError } from '../base/errors.ts';
import type { LinkUser } from '../frontends/forwarding/link.ts';
import { LocalLink } from '../frontends/forwarding/local-link.ts';
import { localSocket } from '../frontends/forwarding/local-socket.ts';
import type { Gateway } from '../gateway/gateway.ts';
import { untilProvenLeader } from '../gateway/requests/settings.ts';
import type { Session } from '../gateway/sessions/session.ts';
import type { Steps } from '../gateway/waiting/task.ts';
import { waitForPromise } from '../gateway/waiting/waits.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { RequestOf } from '../protocol/requests.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Dial } from '../wire/socket.ts';
import { copyDatabase } from './copy-database.ts';

/**
 * Creates, copies or drops a database as `dqlited database` does, but through sessions on this
 * server, which have the client's own permissions.
 */
export function* serveManage(
  gateway: Gateway,
  session: Session,
  request: RequestOf<'manage'>,
): Steps {
  const { action, filename, format, source } = request;
  const isKnown = format === 0n && ['create', 'copy', 'drop'].includes(action);
  if (!isKnown) throw DqliteError.of('badFormatVersion');
  yield* untilProvenLeader(session);
  if (action === 'copy') yield* copyDatabase(session, linkFor(gateway, session), source, filename);
  else yield* createOrDrop(gateway, session, request);
  const name = textOfName(filename);
  const names =
    action === 'copy' ? { database: textOfName(source), copy: name } : { database: name };
  session.login.audit('database changed', { kind: action, ...names });
  session.reply({ kind: 'empty', unused: 0n });
}

function linkFor(gateway: Gateway, { identity, output }: Session): (user: LinkUser) => LocalLink {
  return (user) => new LocalLink(gateway, output.client, identity, user);
}

function* createOrDrop(gateway: Gateway, session: Session, request: RequestOf<'manage'>): Steps {
  const ended = new AbortController();
  try {
    const done = run(gateway, session, request, ended.signal);
    yield* session.task.pause((waiter) => waitForPromise(done, waiter), 'leadershipLost');
  } finally {
    ended.abort();
  }
}

async function run(
  gateway: Gateway,
  session: Session,
  { action, filename }: RequestOf<'manage'>,
  signal: AbortSignal,
): Promise<void> {
  const { DatabaseExists, Databases, NoSuchDatabase } = await import('../admin/databases.ts');
  const { isUncertain, LeaderAccess } = await import('../admin/leader-access.ts');
  const local: Dial = async () => localSocket(linkFor(gateway, session));
  const dial = Object.assign(local, { administers: true });
  const address = gateway.shared.consensus.latest.leader?.address ?? '';
  const databases = new Databases(new LeaderAccess([address], dial, signal));
  const name = textOfName(filename);
  try {
    if (action === 'create') await databases.create(name);
    else session.finalTotals = await databases.drop(name);
  } catch (error) {
    if (error instanceof DatabaseExists) throw DqliteError.of('databaseExists');
    if (error instanceof NoSuchDatabase) throw DqliteError.of('databaseNotFound');
    if (error instanceof ClientError && error.wire !== undefined && !isUncertain(error))
      throw DqliteError.fromSqlite(error.wire, error.message);
    throw DqliteError.of('leadershipLost', (error as Error).message);
  }
}
