import { setTimeout as sleep } from 'node:timers/promises';
import { PageFeed } from '../../../changes/pages/page-feed.ts';
import { parseRevision, type Revision, type Revisions } from '../../../changes/pages/revisions.ts';
import { nameOfText } from '../../../protocol/kinds.ts';
import { shown } from '../body/values.ts';
import type { Exchange } from '../exchange.ts';
import { HttpError, malformed } from '../http-error.ts';
import { checkedName } from '../named-database.ts';
import type { Route } from '../route.ts';
import type { ChangesRoutesDependencies } from './changes-routes.ts';
import { type Stream, subscribe } from './subscribe.ts';
import { notCurrent, untilCurrent } from './until-current.ts';

interface PagesRouteDependencies extends ChangesRoutesDependencies {
  readonly revisions: Revisions;
}

/**
 * A follower can apply an entry just before the leader does. A client that is still ahead of a
 * current server after this long comes from another history.
 */
const aheadMs = 2000;

/** Returns the route that streams a database's pages to `dqlited follow`. */
export function pagesRoute(deps: PagesRouteDependencies): Route {
  const handle = (exchange: Exchange): Promise<void> => {
    const database = checkedName(exchange.names.database ?? '');
    const text = exchange.query.get('after');
    const after = text === null ? undefined : parseRevision(text);
    if (text !== null && after === undefined) throw malformed(`${shown(text)} is not a revision`);
    return subscribe(exchange, deps.subscriptions, { kind: 'follow', database }, (stream) =>
      sendPages(database, after, stream, deps),
    );
  };
  return { method: 'GET', path: '/db/:database/pages', needs: 'login', handle };
}

async function sendPages(
  database: string,
  given: Revision | undefined,
  stream: Stream,
  { feeds, revisions, shared }: PagesRouteDependencies,
): Promise<void> {
  const { clock, machine } = shared;
  const { signal } = stream;
  const name = nameOfText(database);
  const requireCurrent = async (): Promise<void> => {
    if (!(await untilCurrent(shared, 0, signal))) throw notCurrent();
  };
  await requireCurrent();
  const history = await feeds.historyOf(name);
  const after = given?.history === history ? given : undefined;
  const deadline = clock.now() + aheadMs;
  while (machine.appliedIndex < (after?.index ?? 0) && clock.now() < deadline) {
    await sleep(10, undefined, { signal });
  }
  if (machine.restoring) throw notCurrent();
  // Only a client that has followed this database may conclude that it was dropped.
  if (after === undefined && machine.replicas.get(name)?.replicated !== true) {
    throw new HttpError(404, 'NOT_FOUND', `there is no database ${shown(database)}`);
  }
  const [opening, closing] = stream.frame(undefined);
  const send = (line: object): Promise<void> =>
    stream.sendLines(Buffer.from(opening + JSON.stringify(line) + closing, 'latin1'), 1);
  const deps = { machine, revisions, name, history, untilCurrent: requireCurrent, send };
  await new PageFeed(deps).run(after);
  throw notCurrent();
}
