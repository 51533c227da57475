import { DqliteError } from '../base/errors.ts';
import type { OpenLink } from '../frontends/forwarding/link.ts';
import { SessionEnded, WireSession } from '../frontends/forwarding/wire-session.ts';
import { checkDatabase } from '../gateway/access/access.ts';
import { sendPages } from '../gateway/requests/dump.ts';
import { newDigest } from '../gateway/requests/new-digest.ts';
import type { Session } from '../gateway/sessions/session.ts';
import type { Steps } from '../gateway/waiting/task.ts';
import { resultOf, waitForPromise } from '../gateway/waiting/waits.ts';
import { textOfName } from '../protocol/kinds.ts';
import { loadCondition } from '../protocol/load-condition.ts';
import { openFlag } from '../protocol/open-flags.ts';
import { VisiblePages } from '../vfs/versions/visible-pages.ts';

/**
 * Copies a database on the leader, with its settings except `access`. The pages come straight from
 * the committed version. A second session loads them, so the copy passes every check of an import.
 */
export function* copyDatabase(
  session: Session,
  openLink: OpenLink,
  source: string,
  name: string,
): Steps {
  const { task } = session;
  const digest = yield* newDigest(session);
  const { leadingTerm, replicas, settings } = session.shared.machine;
  if (leadingTerm === undefined) throw DqliteError.of('notLeader');
  checkDatabase(session.identity, source, session.accessTo(source, true));
  const database = settings.mayHaveSettings(source) ? replicas.get(source)?.database : undefined;
  if (database === undefined) throw DqliteError.of('databaseNotFound');
  checkDatabase(session.identity, name);
  if (settings.mayHaveSettings(name)) throw DqliteError.of('databaseExists');

  const pages = new VisiblePages(database, database.committed);
  const { pageCount, version } = pages;
  const opening = WireSession.open(openLink, textOfName(name), openFlag.administers);
  database.pin(version);
  session.streamed = source;
  try {
    const target = yield* resultOf(task, opening.catch(rethrow));
    let loaded = Promise.resolve();
    yield* sendPages(session, pages, digest, {
      send(slice, first) {
        const template = { name: source };
        const check = { digest: digest.value, onlyNew: loadCondition.nothing, template };
        loaded = target
          .load({ database: 0n, first, pageCount, pages: slice, check })
          .catch(rethrow);
        return true;
      },
      untilSent() {
        // Only the last slice commits.
        const ifLost = digest.pageCount === pageCount ? 'leadershipLost' : 'notLeader';
        return task.pause((waiter) => waitForPromise(loaded, waiter), ifLost);
      },
    });
  } finally {
    session.streamed = undefined;
    database.unpin(version);
    opening.then(
      (target) => target.close(),
      () => {},
    );
  }
}

function rethrow(error: unknown): never {
  throw error instanceof SessionEnded ? DqliteError.of('leadershipLost', error.message) : error;
}
