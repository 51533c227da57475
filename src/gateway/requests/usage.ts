import { DqliteError } from '../../base/errors.ts';
import { sortInSteps } from '../../base/sort-in-steps.ts';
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
  const { cursor, limit = defaultPageSize, prefix = '', sort = 'name' } = query;
  const search = query.search?.toLowerCase() ?? '';
  yield* untilProvenLeader(session);
  const { identity, shared } = session;
  // In the order of names, a cursor is the last name, so that creating or dropping a database moves
  // no other between pages. Ranks change all the time anyway, so there it is a position.
  const isByName = sort === 'name';
  const [after, start] = isByName ? [cursor ?? '', 0] : ['', Number(cursor ?? 0)];
  const end = start + limit;
  let total = 0;
  const select = (replica: Replica): Ranked | undefined => {
    const name = textOfName(replica.database.name);
    const matches =
      name === (query.name ?? name) &&
      name.startsWith(prefix) &&
      (search === '' || name.toLowerCase().includes(search));
    if (!(matches && replica.replicated && sees(identity, name))) return undefined;
    total++;
    return name > after ? { name, replica, rank: ranks[sort](replica, shared) } : undefined;
  };
  const sorting = sortInSteps(candidatesFor(query, shared), select, byRank, end + 1);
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
  const next = end >= found.length ? null : String(isByName ? found[end - 1]?.name : end);
  const page: UsagePage = { databases, total, next };
  session.reply({ kind: 'report', format: 0n, report: JSON.stringify(page) });
}

/** A query for one database does not go through all of them. */
function candidatesFor({ name }: UsageQuery, { machine }: Shared): Replica[] {
  if (name === undefined) return machine.visibleReplicas();
  const exactName = nameOfText(name);
  const replica = machine.replicas.get(exactName);
  return replica === undefined || machine.settings.isReserved(exactName) ? [] : [replica];
}

function byRank(one: Ranked, other: Ranked): number {
  return other.rank - one.rank || (one.name < other.name ? -1 : 1);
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
