import { DqliteError } from '../base/errors.ts';
import type { OpenLink } from '../frontends/forwarding/link.ts';
import { LocalLink } from '../frontends/forwarding/local-link.ts';
import type { Gateway } from '../gateway/gateway.ts';
import { untilProvenLeader } from '../gateway/requests/settings.ts';
import type { Session } from '../gateway/sessions/session.ts';
import type { Steps } from '../gateway/waiting/task.ts';
import { textOfName } from '../protocol/kinds.ts';
import { type Managed, manageFormats } from '../protocol/manage-formats.ts';
import type { RequestOf } from '../protocol/requests.ts';
import { copyDatabase, createDatabase, dropDatabase } from './database-operations.ts';

/** Creates, copies or drops a database, for the commands, the HTTP API and the client alike. */
export function* serveManage(
  gateway: Gateway,
  session: Session,
  { action, filename, format, source }: RequestOf<'manage'>,
): Steps {
  const isKnown = format <= manageFormats.command && ['create', 'copy', 'drop'].includes(action);
  if (!isKnown) throw DqliteError.of('badFormatVersion');
  yield* untilProvenLeader(session);
  const { identity, output } = session;
  let link: LocalLink | undefined;
  const openLink: OpenLink = (user) => {
    link = new LocalLink(gateway, output.client, identity, user);
    return link;
  };
  let content: bigint | undefined;
  if (action === 'copy') content = yield* copyDatabase(session, openLink, source, filename);
  else if (action === 'create') yield* createDatabase(session, openLink, filename);
  else {
    yield* dropDatabase(session, openLink, filename);
    session.finalTotals = link?.session.finalTotals ?? null;
  }
  if (format === manageFormats.command) {
    const managed: Managed = { content: content?.toString(), totals: session.finalTotals };
    return session.reply({ kind: 'report', format: 0n, report: JSON.stringify(managed) });
  }
  const name = textOfName(filename);
  const names =
    action === 'copy' ? { database: textOfName(source), copy: name } : { database: name };
  session.login.audit('database changed', { kind: action, ...names });
  session.reply({ kind: 'empty', unused: 0n });
}
