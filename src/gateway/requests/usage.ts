import { DqliteError } from '../../base/errors.ts';
import { sortInSteps } from '../../base/sort-in-steps.ts';
import { successorOf } from '../../base/sorted-names.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { DatabaseUsage, UsagePage, UsageQuery } from '../../protocol/database-usage.ts';
import { nameOfText, textOfName } from '../../protocol/kinds.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { peekAt, usedBytesOf } from '../../replica/freed-pages.ts';
import type { Replica } from '../../replica/replica.ts';
import { countTables } from '../../vfs/count-tables.ts';
import { manages, sees } from '../access/access.ts';
import type { Session } from '../sessions/session.ts';
import type { Shared } from '../sessions/shared.ts';
import type { Steps } from '../waiting/task.ts';
import { untilProvenLeader } from './settings.ts';
import { sliceMs } from './several-statements.ts';

const defaultPageSize = 100;
const maxPageSize = 1000;

/** The value by which each order ranks a database. Names break ties. */
const ranks: Record<Required<UsageQuery>['sort'] & {}, (of: Replica, shared: Shared) => number> = {
  name: () => 0,
  size: ({ database }) => database.committedPageCount,
  activity: (replica, shared) => shared.activityOf(replica),
  written: ({ lastWriteMs }) => lastWriteMs,
};

interface Ranked {
  readonly name: string;
  readonly replica: Replica;
  readonly rank: number;
}

/** Responds with a page of the databases that the client may see. */
export function* usage(session: Session, request: RequestOf<'usage'>): Steps {
  if (request.format !== 0n) throw DqliteError.of('badFormatVersion');
  const query = parseQuery(request.query);
  const { cursor, limit = defaultPageSize, sort = 'name' } = query;
  const search = query.search?.toLowerCase() ?? '';
  yield* untilProvenLeader(session);
  const { identity, shared } = session;
  // In the order of names, a cursor is the last name, so that creating or dropping a database moves
  // no other between pages. Ranks change all the time anyway, so there it is a position.
  const isByName = sort === 'name';
  const [after, start] = isByName ? [nameOfCursor(cursor ?? ''), 0] : ['', Number(cursor ?? 0)];
  const end = start + limit;
  const stopsEarly = isByName && query.skipsTotal === true;
  let total = 0;
  function* candidates(): Generator<Replica> {
    for (const replica of candidatesFor(query, shared, stopsEarly ? successorOf(after) : '')) {
      if (stopsEarly && total > end) return;
      yield replica;
    }
  }
  const select = (replica: Replica): Ranked | undefined => {
    const name = textOfName(replica.database.name);
    const matches = search === '' || name.toLowerCase().includes(search);
    if (!(matches && replica.replicated && sees(identity, name))) return undefined;
    total++;
    return replica.database.name > after
      ? { name, replica, rank: ranks[sort](replica, shared) }
      : undefined;
  };
  const sorting = sortInSteps(candidates(), select, byRank, end + 1);
  let step = sorting.next();
  for (; step.done !== true; step = sorting.next()) yield* session.yieldToOthers('notLeader');
  const found = step.value;
  const databases = [];
  let pauseAt = shared.clock.now() + sliceMs.text;
  for (const { name, replica } of found.slice(start, end)) {
    if (shared.clock.now() > pauseAt) {
      yield* session.yieldToOthers('notLeader');
      pauseAt = shared.clock.now() + sliceMs.text;
    }
    if (replica.replicated) databases.push(usageOf(session, name, replica));
  }
  const last = end < found.length ? found[end - 1] : undefined;
  const next = last === undefined ? null : isByName ? cursorOf(last) : String(end);
  const page: UsagePage = { databases, total, next };
  session.reply({ kind: 'report', format: 0n, report: JSON.stringify(page) });
}

/** A query for one database does not go through all of them. */
function candidatesFor(query: UsageQuery, { machine }: Shared, first: string): Iterable<Replica> {
  const prefix = nameOfText(query.prefix ?? '');
  if (query.name === undefined) return machine.visibleReplicas({ first, prefix });
  const name = nameOfText(query.name);
  const replica = name.startsWith(prefix) ? machine.replicas.get(name) : undefined;
  return replica === undefined || machine.settings.isReserved(name) ? [] : [replica];
}

/** A name that is not valid UTF-8 has no exact text, so its bytes follow a NUL, which no name has. */
function cursorOf({ name, replica: { database } }: Ranked): string {
  return nameOfText(name) === database.name ? name : `\0${database.name}`;
}

function nameOfCursor(cursor: string): string {
  return cursor.startsWith('\0') ? cursor.slice(1) : nameOfText(cursor);
}

function byRank(one: Ranked, other: Ranked): number {
  return (
    other.rank - one.rank || (one.replica.database.name < other.replica.database.name ? -1 : 1)
  );
}

function usageOf({ identity, shared }: Session, name: string, replica: Replica): DatabaseUsage {
  const { database, lastWriteMs } = replica;
  const { access, maxBytes } = shared.machine.settings.of(database.name);
  return {
    name,
    sizeBytes: database.committedPageCount * pageBytes,
    usedBytes: usedBytesOf(database),
    maxSizeBytes: maxBytes ?? null,
    access,
    tables: countTables((page) => peekAt(database, page, database.committed)),
    lastWrite: lastWriteMs === 0 ? null : new Date(lastWriteMs).toISOString(),
    ...shared.useOf(replica),
    activity: shared.activityOf(replica),
    totals: shared.usageMeter?.totalsOf(database.name) ?? null,
    mayManage: manages(identity, database.name),
  };
}

/** @throws DqliteError `badUsageQuery` */
function parseQuery(text: string): UsageQuery {
  const refusal = (problem: string): DqliteError => DqliteError.of('badUsageQuery', problem);
  let query: UsageQuery;
  try {
    query = { ...JSON.parse(text) };
  } catch {
    throw refusal('it is not JSON');
  }
  const { cursor = '0', limit = 1, name = '', prefix = '', search = '', sort = 'name' } = query;
  if (![cursor, name, prefix, search, sort].every((field) => typeof field === 'string'))
    throw refusal('every field except limit is a string');
  if (!Object.hasOwn(ranks, sort)) throw refusal(`sort is ${Object.keys(ranks).join(' or ')}`);
  if (!Number.isInteger(limit) || limit < 1 || limit > maxPageSize)
    throw refusal(`limit is a whole number from 1 to ${maxPageSize}`);
  if (sort !== 'name' && !/^\d+$/.test(cursor)) throw refusal('the cursor is of another order');
  return query;
}
