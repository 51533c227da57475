// The requests of clients that run SQLite themselves. See src/protocol/page-access.ts.

import { DqliteError, WireError } from '../../base/errors.ts';
import { checkCommitsPages } from '../../gateway/access/access.ts';
import type { OpenDatabase } from '../../gateway/sessions/open-database.ts';
import type { Session } from '../../gateway/sessions/session.ts';
import type { Steps } from '../../gateway/waiting/task.ts';
import { waitFor } from '../../gateway/waiting/waits.ts';
import { maxPagesPerRequest, maxSequence } from '../../protocol/page-access.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { Response } from '../../protocol/responses.ts';
import type { PageServer } from './page-server.ts';
import type { PageTransaction } from './page-transaction.ts';

/**
 * For this long, a new leader starts no write transactions for page clients. The transactions that
 * the failover interrupted can continue only while the database is unchanged, so they go first.
 */
const resumeGraceMs = 500;

/** The cap on both times in a `queueForPages` request. */
const maxQueueMs = 1000;

const empty: Response = { kind: 'empty', unused: 0n };

interface Context {
  readonly server: PageServer;
  readonly session: Session;
  readonly open: OpenDatabase;
  readonly pages: PageTransaction;
}

/** Wraps a function that computes the response to a page request as a request handler. */
function handler<Request extends { readonly database: bigint }>(
  respond: (context: Context, request: Request) => Steps<Response> | Response,
): (server: PageServer, session: Session, request: Request) => Steps {
  return function* (server, session, request) {
    const open = session.database(request.database);
    if (open.follows || open.lost) throw DqliteError.of('notLeader');
    if (open.transaction.needsEnd) throw DqliteError.of('openTransaction');
    const response = respond(
      { server, session, open, pages: server.transactionOf(session, open) },
      request,
    );
    session.reply('kind' in response ? response : yield* response);
  };
}

export const pinPages = handler<RequestOf<'pinPages'>>(({ open, pages }) => {
  open.use.reads++;
  return pages.begin();
});

export const resumePages = handler<RequestOf<'resumePages'>>(function* (
  { open, pages, server, session },
  request,
) {
  const writer = request.writer === 0n ? undefined : request.writer;
  if (writer !== undefined) checkCommitsPages(session.identity, open.name);
  const ledger = writer === undefined ? 0 : server.ledger.position();
  yield* pages.resume(request.version, writer);
  return { kind: 'granted', ledger };
});

export const readPages = handler<RequestOf<'readPages'>>(function* ({ pages }, { count, first }) {
  if (first < 1 || count > maxPagesPerRequest)
    throw new WireError(`cannot read ${count} pages from page ${first}`);
  const numbers = Array.from({ length: count }, (_, at) => first + at);
  return { kind: 'page', content: yield* pages.read(numbers) };
});

export const lockPages = handler<RequestOf<'lockPages'>>(function* (
  { open, pages, server, session },
  { writer },
) {
  const { clock } = session.shared;
  checkCommitsPages(session.identity, open.name);
  const graceMs = server.leadingSince + resumeGraceMs - clock.now();
  if (graceMs > 0) yield* session.task.pause((task) => waitFor(clock, graceMs, task), 'notLeader');
  const ledger = server.ledger.position();
  yield* pages.lock(writer);
  return { kind: 'granted', ledger };
});

export const queueForPages = handler<RequestOf<'queueForPages'>>(function* (
  { open, pages, session },
  request,
) {
  checkCommitsPages(session.identity, open.name);
  yield* pages.queue(Math.min(request.waitMs, maxQueueMs), Math.min(request.holdMs, maxQueueMs));
  return empty;
});

export const unlockPages = handler<RequestOf<'unlockPages'>>(({ pages }, { keepsSnapshot }) => {
  pages.unlock(keepsSnapshot === 1);
  return empty;
});

export const commitPages = handler<RequestOf<'commitPages'>>(function* (
  { open, pages, session },
  request,
) {
  const { numbers, sequence } = request;
  if (sequence > maxSequence) throw new WireError('the sequence number of a commit is too large');
  const { clock, times } = session.shared;
  const startedAt = clock.now();
  try {
    checkCommitsPages(session.identity, open.name);
    yield* pages.upload(numbers, request.pages);
    if (sequence === 0) return empty;
    const pinned = yield* pages.commit(sequence);
    times.writes.add(clock.now() - startedAt);
    open.use.writes++;
    return pinned;
  } catch (error) {
    // Without the lock, the client cannot go on to commit a transaction that lacks these pages.
    pages.unlock(true);
    throw error;
  }
});

export const commitOutcome = handler<RequestOf<'commitOutcome'>>(function* (
  { open, pages, session },
  request,
) {
  checkCommitsPages(session.identity, open.name);
  return { kind: 'outcome', outcome: yield* pages.outcomeOf(request, request.ledger) };
});
