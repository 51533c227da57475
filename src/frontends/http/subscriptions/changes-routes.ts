import { DqliteError } from '../../../base/errors.ts';
import { DamagedDatabaseError } from '../../../changes/diff/pages.ts';
import { type Cursor, parseCursor } from '../../../changes/feed/cursor.ts';
import type { Feed } from '../../../changes/feed/feed.ts';
import type { Feeds } from '../../../changes/feed/feeds.ts';
import { FeedEnd, FeedReader } from '../../../changes/feed/reader.ts';
import {
  namesIn,
  type Pinnable,
  tableFilter,
  unmatchedNames,
} from '../../../changes/feed/table-filter.ts';
import { type ValueFormat, valueFormats } from '../../../changes/feed/value-marks.ts';
import type { Subscriptions } from '../../../changes/live/subscriptions.ts';
import type { Identity } from '../../../gateway/access/access.ts';
import type { Shared } from '../../../gateway/sessions/shared.ts';
import { nameOfText } from '../../../protocol/kinds.ts';
import { shown } from '../body/values.ts';
import type { Exchange } from '../exchange.ts';
import { HttpError, malformed } from '../http-error.ts';
import { checkedName } from '../named-database.ts';
import { headerValues } from '../request-head.ts';
import type { Route } from '../route.ts';
import { type Stream, subscribe } from './subscribe.ts';
import { leaderCheck, notCurrent, untilCurrent } from './until-current.ts';

export interface ChangesRoutesDependencies {
  readonly feeds: Feeds;
  readonly shared: Shared;
  readonly subscriptions: Subscriptions;
}

/** The parsed parameters of a change feed request. */
interface FeedRequest {
  readonly database: string;
  readonly after: Cursor | undefined;
  readonly initial: 'rows' | 'all' | undefined;
  /** The values of all `tables` parameters. */
  readonly tables: readonly string[] | undefined;
  readonly values: ValueFormat;
}

const parameters = ['after', 'format', 'initial', 'tables'];

/** Returns the routes that serve a database's change feed. */
export function changesRoutes(deps: ChangesRoutesDependencies): readonly Route[] {
  const handle = (exchange: Exchange): Promise<void> => {
    const request = parseFeedRequest(exchange);
    const subject = { kind: 'changes', database: request.database } as const;
    return subscribe(exchange, deps.subscriptions, subject, (stream) =>
      follow(request, exchange.identity, stream, deps).catch((error: unknown) => {
        if (error instanceof DamagedDatabaseError)
          throw DqliteError.corruption(request.database, error.message);
        throw error instanceof FeedEnd ? failureOf(error, request, stream.hasBegun) : error;
      }),
    );
  };
  const paths = ['/db/:database/changes', '/:database/changes'];
  return paths.map((path) => ({ method: 'GET', path, needs: 'login', handle }));
}

async function follow(
  request: FeedRequest,
  identity: Identity,
  stream: Stream,
  deps: ChangesRoutesDependencies,
): Promise<void> {
  const { feeds, shared } = deps;
  const { machine } = shared;
  const { after, initial, tables, values } = request;
  const { signal } = stream;
  const name = nameOfText(request.database);
  const isCurrent = await untilCurrent(shared, 0, signal);
  const history = await feeds.historyOf(name);
  if (after !== undefined && after.history !== history) throw new FeedEnd('foreign');
  // There must be no `await` between the last check of this condition and pinning the database
  // version, or the state machine could change in between.
  while (machine.restoring || machine.appliedIndex < (after?.index ?? 0)) {
    const isProven = await untilCurrent(shared, after?.index ?? 0, signal);
    if (isProven && machine.appliedIndex < (after?.index ?? 0)) throw new FeedEnd('foreign');
  }
  // A server that lags may not have the database or its feed yet. A cursor has made it catch up.
  if (!isCurrent && after === undefined && feeds.of(name)?.isOn !== true) throw notCurrent();
  const replica = machine.replicas.get(name);
  const database = replica?.replicated === true ? replica.database : undefined;
  const reader = new FeedReader(
    {
      feed: feedFor(request, feeds.of(name), database !== undefined, identity),
      backfill: feeds.backfill,
      format: {
        key: JSON.stringify([stream.frame(''), tables, values]),
        isWanted: tableFilter(tables && namesIn(tables)),
        values,
        frame: (cursor) => stream.frame(cursor),
      },
      warnings: () => warningsOf(tables, database),
      send: ({ bytes, count }) => stream.sendLines(bytes, count),
      checkServer: leaderCheck(shared),
      signal,
    },
    after ?? { history, index: machine.appliedIndex, mark: 0 },
  );
  // The cursor overrides `initial`, because a reconnecting browser sends its cursor along with the
  // original URL.
  const image = after === undefined && initial !== undefined ? database?.pinCommitted() : undefined;
  await reader.run(image && { image, withSchema: initial === 'all' });
}

/**
 * Returns warnings about the requested tables. A name that matches no table is not an error,
 * because the table may be created later.
 */
async function warningsOf(
  tables: FeedRequest['tables'],
  database: Pinnable | undefined,
): Promise<string[]> {
  if (tables === undefined || database === undefined) return [];
  const names = await unmatchedNames(tables, database);
  return names.map((name) => `"tables" names ${shown(name)}, but there is no such table or view`);
}

/** @throws FeedEnd, or an HttpError */
function feedFor(
  { after, database }: FeedRequest,
  feed: Feed | undefined,
  exists: boolean,
  { proof }: Identity,
): Feed {
  if (feed?.isOn === true) return feed;
  // A drop revokes the database's tokens, so a valid token is for the next database of that name.
  if (after !== undefined && feed?.log.wasDropped === true && !exists && proof !== 'token')
    return feed;
  if (after !== undefined) throw new FeedEnd(exists ? 'off' : 'dropped');
  if (exists) throw new FeedEnd('off');
  throw new HttpError(404, 'NOT_FOUND', `there is no database ${shown(database)}`);
}

/** @throws HttpError */
function parseFeedRequest({ names, query, request }: Exchange): FeedRequest {
  // Reject unknown parameters, because a misspelled `after` would silently lose changes.
  for (const name of query.keys()) {
    if (!parameters.includes(name)) {
      throw malformed(`a feed takes ${parameters.join(', ')}, and not ${shown(name)}`);
    }
    if (name !== 'tables' && query.getAll(name).length > 1) {
      throw malformed(`"${name}" is given twice`);
    }
  }
  const text = headerValues(request, 'last-event-id')[0] || query.get('after');
  const after = text === null ? undefined : parseCursor(text);
  if (text !== null && after === undefined) {
    throw malformed(`${shown(text)} is not a cursor: send the "cursor" of a line as it is`);
  }
  const initial = query.get('initial') ?? undefined;
  if (initial !== undefined && initial !== 'rows' && initial !== 'all') {
    throw malformed('"initial" is rows, or all for the rows with their schema');
  }
  const format = query.get('format')?.toLowerCase() ?? 'json';
  const values = valueFormats.find((name) => name === format);
  if (values === undefined) throw malformed(`"format" of a feed is ${valueFormats.join(' or ')}`);
  const tables = query.has('tables') ? query.getAll('tables') : undefined;
  if (namesIn(tables ?? []).includes(''))
    throw malformed('"tables" must be a comma-separated list of names');
  return { database: checkedName(names.database ?? ''), after, initial, tables, values };
}

function failureOf(
  { reason }: FeedEnd,
  { after, database }: FeedRequest,
  hasBegun: boolean,
): HttpError {
  const gone = (why: string): HttpError =>
    new HttpError(410, 'CURSOR_GONE', `${why}: start over with ?initial=rows or ?initial=all`);
  switch (reason) {
    case 'foreign':
      return gone('the cursor belongs to another database, or to another history of the cluster');
    case 'expired':
      return gone(
        'the changes after the cursor are older than --changes-keep and --changes-max-size allow, or the feed was off, or no server could store them',
      );
    case 'untyped':
      return gone(
        'the changes after the cursor were stored without the types that format=typed needs',
      );
    case 'renamed':
      return gone(
        'a table was renamed, and the feed does not have the rows that this filter needs',
      );
    case 'unavailable':
      return new HttpError(
        503,
        'BUSY',
        'this server lacks changes after the cursor, and no server that has them is responding: try again',
      );
    default: {
      const why =
        reason === 'dropped'
          ? `the database ${shown(database)} was dropped`
          : `the feed of ${shown(database)} is off: \`dqlited database set NAME changes on\` turns it on`;
      const isGone = after !== undefined && !hasBegun;
      return isGone
        ? new HttpError(410, 'CURSOR_GONE', why)
        : new HttpError(409, 'CHANGES_OFF', why);
    }
  }
}
