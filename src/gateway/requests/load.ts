import { assertSession } from '../../base/assert.ts';
import { DqliteError, WireError } from '../../base/errors.ts';
import { isLimit, problemOfSetting, quotaNames } from '../../protocol/database-settings.ts';
import { textOfName } from '../../protocol/kinds.ts';
import { loadCondition } from '../../protocol/load-condition.ts';
import type { PagesDigest } from '../../protocol/pages-digest.ts';
import type { LoadTemplate, RequestOf } from '../../protocol/requests.ts';
import type { Response } from '../../protocol/responses.ts';
import { peekAt } from '../../replica/freed-pages.ts';
import type { Replica } from '../../replica/replica.ts';
import { countTables } from '../../vfs/count-tables.ts';
import { refusalOfChange, refusalOfGrowth } from '../../vfs/page-store.ts';
import { publishContent } from '../../vfs/versions/publish-steps.ts';
import { checkDatabase, manages } from '../access/access.ts';
import { NewContent } from '../sessions/new-content.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { waitForPromise } from '../waiting/waits.ts';
import { checkLimitsStillHold } from './check-limits.ts';
import { newDigest } from './new-digest.ts';

/**
 * Receives pages of an SQLite file. Once the last page arrives, the file replaces the contents of
 * the open database.
 */
export function* load(session: Session, request: RequestOf<'load'>): Steps {
  const { check, database, first, pages } = request;
  const digest = first === 1 && check !== undefined ? yield* newDigest(session) : undefined;
  if (!session.ready) yield* session.untilReady();
  const open = session.database(database);
  if (first === 1) {
    const maxSize = inherited(session, open, check?.template).get('max-size');
    if (maxSize !== undefined && isLimit('max-size', maxSize)) yield* checkLimitsStillHold(session);
    session.arriving?.release();
    const isCopy = check?.template !== undefined && check.template.settings === undefined;
    const bringsLimit = maxSize !== undefined || (isCopy && manages(session.identity, open.name));
    session.arriving = begin(session, open, request, digest, bringsLimit);
  }
  const { arriving } = session;
  if (arriving === undefined || first !== arriving.arrivedPages + 1) {
    throw new WireError(`page ${first} is not the next one`);
  }
  let continues = false;
  let response: Response = { kind: 'empty', unused: 0n };
  try {
    arriving.add(pages);
    if (check !== undefined) {
      const arrived = arriving.digest?.value;
      if (arrived !== check.digest) throw DqliteError.of('pagesDiffer');
      response = { kind: 'loaded', pageCount: arriving.arrivedPages, digest: arrived };
    }
    const written = arriving.untilCapacity();
    if (written !== undefined) {
      yield* session.task.pause((task) => waitForPromise(written, task, 'the disk'), 'notLeader');
    }
    continues = !arriving.isComplete;
    if (arriving.isComplete) yield* replace(session, open, arriving, check);
  } finally {
    if (!continues) arriving.release();
    if (!continues) session.arriving = undefined;
  }
  if (!open.conditions.mayRespond) yield* open.conditions.untilMet();
  session.reply(response);
}

/**
 * @param bringsLimit whether a new database keeps the `max-size` of its original. Deletes may have
 * taken the original past that limit, which must not prevent a rename
 */
function begin(
  session: Session,
  open: OpenDatabase,
  { pageCount, pages }: RequestOf<'load'>,
  digest: PagesDigest | undefined,
  bringsLimit: boolean,
): NewContent {
  open.checkWrites();
  if (open.transaction.needsEnd) throw DqliteError.of('openTransaction');
  const { database, written } = replicaOf(session, open);
  if (bringsLimit && !written) database.maxPages = undefined;
  database.checkMaxSize(pageCount, pages);
  const { head, store } = database;
  const { capacityOnDisk: capacity, limits } = store;
  const refusal =
    refusalOfChange(limits, capacity, pageCount - 1) ??
    refusalOfGrowth(limits, capacity, head.pageCount, pageCount);
  if (refusal !== undefined) {
    throw DqliteError.of(refusal === 'transactionTooLarge' ? 'contentTooLarge' : refusal);
  }
  return new NewContent(database, pageCount, digest);
}

function* replace(
  session: Session,
  open: OpenDatabase,
  content: NewContent,
  check: RequestOf<'load'>['check'],
): Steps {
  const replica = replicaOf(session, open);
  const { database } = replica;
  const condition = check?.onlyNew;
  const values = inherited(session, open, check?.template);
  yield* open.executor.replaceContent(function* () {
    // The client has decided to replace the database that it opened, and not a later one.
    if (open.firstLifetime.endedBy !== undefined || database.hasSpeculativeDeletion)
      throw DqliteError.of('droppedMeanwhile');
    const isInTheWay =
      condition === loadCondition.empty
        ? countTables((page) => peekAt(database, page, database.head), ['table', 'view']) > 0
        : condition === loadCondition.nothing && replica.written;
    if (isInTheWay) throw DqliteError.of('databaseExists');
    const isReplacement = replica.written;
    const published = yield* publishContent(database, content.complete());
    if (isReplacement)
      session.login.audit('database replaced', { database: textOfName(open.name) });
    for (const one of published) session.shared.machine.settings.inherit(one, values);
    return published;
  });
  content.published();
}

/**
 * Returns the settings that the database gets if this load creates it. Only a manager chooses its
 * quotas.
 */
function inherited(
  session: Session,
  { name }: OpenDatabase,
  template: LoadTemplate | undefined,
): Map<string, string> {
  const values = new Map(template && valuesOf(session, template));
  values.delete('access');
  if (!manages(session.identity, name)) for (const quota of quotaNames) values.delete(quota);
  return values;
}

function valuesOf(
  { identity, shared }: Session,
  template: LoadTemplate,
): Iterable<readonly [string, string]> {
  if (template.settings !== undefined) {
    return template.settings.map(({ name, value }) => {
      const problem = problemOfSetting(name, value);
      if (problem !== undefined) throw DqliteError.of('badSetting', problem);
      return [name, value];
    });
  }
  const { settings } = shared.machine;
  checkDatabase(identity, template.name);
  if (!settings.mayHaveSettings(template.name)) throw DqliteError.of('databaseNotFound');
  return settings.ownValuesOf(template.name);
}

function replicaOf({ shared }: Session, { name }: OpenDatabase): Replica {
  const replica = shared.machine.replicas.get(name);
  assertSession(replica !== undefined, 'an open database has a replica');
  return replica;
}
