// Each operation writes through a second session with the client's permissions, so it passes every
// check of a write, and leaves alone the database that the client has open.

import { DqliteError, errorTable, isCorruptionCode } from '../base/errors.ts';
import { internalHint } from '../base/sql-hints.ts';
import type { OpenLink } from '../frontends/forwarding/link.ts';
import { noReader, SessionEnded, WireSession } from '../frontends/forwarding/wire-session.ts';
import { checkDatabase, refusalToDrop } from '../gateway/access/access.ts';
import { sendPages } from '../gateway/requests/dump.ts';
import { newDigest } from '../gateway/requests/new-digest.ts';
import type { Session } from '../gateway/sessions/session.ts';
import type { Steps } from '../gateway/waiting/task.ts';
import { resultOf, waitForPromise } from '../gateway/waiting/waits.ts';
import { textOfName } from '../protocol/kinds.ts';
import { loadCondition } from '../protocol/load-condition.ts';
import { openFlag } from '../protocol/open-flags.ts';
import { noParameters } from '../protocol/parameters.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import { emptyDatabasePage } from '../vfs/page-one.ts';
import { VisiblePages } from '../vfs/versions/visible-pages.ts';

/** Creates an empty database. */
export function createDatabase(session: Session, openLink: OpenLink, name: string): Steps {
  return commitAlone(session, openLink, name, async (target) => {
    await lock(target);
    if (session.shared.machine.settings.mayHaveSettings(name))
      throw DqliteError.of('databaseExists');
    await run(target, 'PRAGMA user_version = 0');
  });
}

/** Drops a database, even a damaged one. `beforeDrop` removes what belongs to it. */
export function dropDatabase(session: Session, openLink: OpenLink, name: string): Steps {
  const checkExists = (): void => {
    if (!session.shared.machine.settings.mayHaveSettings(name))
      throw DqliteError.of('databaseNotFound');
  };
  checkDatabase(session.identity, name);
  checkExists();
  const refusal = refusalToDrop(session.identity, name);
  if (refusal !== undefined) throw refusal;
  return commitAlone(session, openLink, name, async (target) => {
    await lock(target).catch(async (error: DqliteError) => {
      if (!isCorruptionCode(error.wire) && error.wire !== resultCode.ioErrorRead) throw error;
      // SQLite cannot even lock a database whose header is corrupt or lost, but a load does not
      // involve it.
      if (target.inTransaction) await run(target, 'ROLLBACK');
      const pages = emptyDatabasePage();
      await target.load({ database: 0n, first: 1, pageCount: 1, pages, check: undefined });
      await lock(target);
    });
    // Another client may have dropped the database while this one waited for the lock.
    checkExists();
    await run(target, 'PRAGMA delete_database');
  });
}

/**
 * Copies a database with its settings except `access`, and returns the `PagesDigest.content` of both.
 * The pages come straight from the committed version.
 */
export function* copyDatabase(
  session: Session,
  openLink: OpenLink,
  source: string,
  name: string,
): Steps<bigint> {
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
  const opening = open(openLink, name);
  database.pin(version);
  session.streamed = source;
  try {
    const target = yield* resultOf(task, opening.catch(rethrowAsNotExecuted));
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
        // Only the last slice commits, and only the second session knows its outcome.
        const ifLost = digest.pageCount === pageCount ? undefined : 'notLeader';
        return task.pause((waiter) => waitForPromise(loaded, waiter), ifLost);
      },
    });
    return digest.content;
  } finally {
    session.streamed = undefined;
    database.unpin(version);
    close(opening);
  }
}

/** Commits the transaction that `prepare` begins. Only the second session knows the outcome. */
function* commitAlone(
  { task }: Session,
  openLink: OpenLink,
  name: string,
  prepare: (target: WireSession) => Promise<void>,
): Steps {
  const opening = open(openLink, name);
  const commit = async (): Promise<void> => {
    await opening.then(prepare).catch(rethrowAsNotExecuted);
    await run(await opening, 'COMMIT').catch(rethrow);
  };
  try {
    yield* task.pause((waiter) => waitForPromise(commit(), waiter), undefined);
  } finally {
    close(opening);
  }
}

function open(openLink: OpenLink, name: string): Promise<WireSession> {
  return WireSession.open(openLink, textOfName(name), openFlag.administers);
}

function close(opening: Promise<WireSession>): void {
  opening.then((target) => target.close()).catch(() => {});
}

/** Takes the write lock, and reads a row, which waits until all earlier writes are committed. */
async function lock(target: WireSession): Promise<void> {
  await run(target, 'BEGIN EXCLUSIVE');
  await run(target, 'PRAGMA schema_version');
}

function run(target: WireSession, sql: string): Promise<unknown> {
  return target.run(internalHint + sql, noParameters, noReader);
}

function rethrowAsNotExecuted(error: DqliteError): never {
  const isCut = error instanceof SessionEnded || error.wire === errorTable.leadershipLost.wire;
  throw isCut ? DqliteError.of('notLeader') : error;
}

function rethrow(error: unknown): never {
  throw error instanceof SessionEnded ? DqliteError.of('leadershipLost', error.message) : error;
}
