import { useEffect, useState } from 'preact/hooks';
import type {
  DatabaseUsage,
  UsagePage,
  UsageQuery,
} from '../../../../src/protocol/database-usage.ts';
import { addressOf, setParameters } from '../address.ts';
import { CreateDatabase, ImportDatabase } from '../components/database-dialogs.tsx';
import { Leases } from '../components/leases.tsx';
import { NoLeader } from '../components/no-leader.tsx';
import { Notice } from '../components/notice.tsx';
import { type Column, Table } from '../components/table.tsx';
import { bytes, clock, number } from '../format.ts';
import { usePolledFromLeader } from '../live.ts';
import { DatabasePage } from './database.tsx';
import type { PageProps } from './page-props.ts';
import { TablePage } from './table.tsx';

const pageSize = 50;

/** Lists the databases. If the route names a database or a table, shows that instead. */
export function Databases(props: PageProps) {
  const { live, parameters, rest } = props;
  const [database, table] = rest;
  const key = addressOf(...rest);
  if (live.status.isWitness)
    return <Notice tone="warn">A witness has no databases. Open another server's console.</Notice>;
  if (!database) return <DatabaseList {...props} />;
  if (!table) return <DatabasePage key={key} database={database} status={live.status} />;
  return (
    <TablePage key={key} live={live} database={database} table={table} parameters={parameters} />
  );
}

/** The leader searches and sorts, so the browser holds only one page, however many there are. */
function DatabaseList({ live: { status }, parameters, viewer }: PageProps) {
  const [dialog, setDialog] = useState<'create' | 'import'>();
  const close = (): void => setDialog(undefined);
  /** The cursors of the pages after the first, up to the one that is shown. */
  const cursors = parameters.getAll('after');
  const view = { search: parameters.get('search') ?? '', sort: parameters.get('sort') ?? 'size' };
  const change = (part: Partial<typeof view>): void =>
    setParameters(new URLSearchParams({ ...view, ...part }));
  const setCursors = (all: readonly string[]): void => {
    setParameters(
      new URLSearchParams([...Object.entries(view), ...all.map((one) => ['after', one])]),
    );
    scrollTo({ top: 0 });
  };
  const cursor = cursors.at(-1);
  const query = new URLSearchParams({
    sort: view.sort,
    search: view.search.trim(),
    limit: `${pageSize}`,
    ...(cursor && { cursor }),
  });
  const {
    isCurrent,
    problem,
    value: last,
  } = usePolledFromLeader<UsagePage>(`/v1/namespaces?${query}`, 2000, status);
  // The rows of another search or order may stay while the next ones load, but not in their place.
  const isAvailable = problem === undefined && status.leader !== undefined;
  const value = isCurrent || isAvailable ? last : undefined;
  const next = isCurrent ? value?.next : undefined;
  const isPastEnd = isCurrent && cursor !== undefined && value?.databases.length === 0;
  useEffect(() => {
    if (isPastEnd) setCursors(cursors.slice(0, -1));
  }, [isPastEnd, cursor]);
  const page = cursors.length + 1;
  const sorting = (sort: NonNullable<UsageQuery['sort']>) => ({
    isActive: view.sort === sort,
    ascends: sort === 'name',
    activate: () => change({ sort }),
  });
  const columns: Column<DatabaseUsage>[] = [
    { title: 'Name', sorting: sorting('name'), cell: nameCell },
    {
      title: 'Size',
      isNumber: true,
      sorting: sorting('size'),
      cell: (one) => bytes(one.sizeBytes),
    },
    {
      title: 'Activity',
      isNumber: true,
      sorting: sorting('activity'),
      cell: (one) => one.activity.toFixed(3),
    },
    { title: 'Reads', isNumber: true, minor: true, cell: ({ reads }) => number(reads) },
    { title: 'Writes', isNumber: true, minor: true, cell: ({ writes }) => number(writes) },
    {
      title: 'Last write',
      isNumber: true,
      minor: true,
      sorting: sorting('written'),
      cell: ({ lastWrite }) => (lastWrite === null ? '–' : clock(Date.parse(lastWrite))),
    },
  ];
  const whyUnknown = isAvailable ? 'Loading…' : 'The list is not available.';
  const whyEmpty = view.search === '' ? 'There are no databases yet.' : 'No databases match.';
  return (
    <>
      <section class="panel">
        <div class="heading">
          <h1>Databases {value && <small>{number(value.total)}</small>}</h1>
          <div class="buttons">
            <input
              type="search"
              aria-label="Search by name"
              placeholder="Search by name"
              value={view.search}
              onInput={({ currentTarget }) => change({ search: currentTarget.value })}
            />
            {viewer.mayCreate && (
              <>
                <button type="button" onClick={() => setDialog('import')}>
                  Import…
                </button>
                <button type="button" class="main" onClick={() => setDialog('create')}>
                  New database
                </button>
              </>
            )}
          </div>
        </div>
        {dialog === 'create' && <CreateDatabase close={close} />}
        {dialog === 'import' && <ImportDatabase close={close} />}
        <NoLeader status={status} />
        {problem && <Notice tone="bad">{problem}</Notice>}
        <Table
          label="Databases"
          rows={value?.databases ?? []}
          keyOf={({ name }) => name}
          empty={value === undefined ? whyUnknown : whyEmpty}
          columns={columns}
        />
        {value && (cursor !== undefined || value.total > pageSize) && (
          <p class="buttons">
            <button
              type="button"
              disabled={cursor === undefined}
              onClick={() => setCursors(cursors.slice(0, -1))}
            >
              Previous
            </button>
            <button
              type="button"
              disabled={!next}
              onClick={() => next && setCursors([...cursors, next])}
            >
              Next
            </button>
            Page {page} of {number(pageCountOf(value, page, isCurrent))}
          </p>
        )}
        <p class="quiet">
          Activity is the mean number of requests in flight over about five minutes. The leader
          counts the requests that it has served since it started.
        </p>
      </section>
      <Leases status={status} />
    </>
  );
}

/** Pages follow cursors, so after drops the total alone can give fewer than the user has turned. */
function pageCountOf({ next, total }: UsagePage, page: number, isCurrent: boolean): number {
  const estimate = Math.ceil(total / pageSize);
  if (!isCurrent) return Math.max(estimate, page);
  return next === null ? page : Math.max(estimate, page + 1);
}

function nameCell({ access, name }: DatabaseUsage) {
  return (
    <>
      <a class="long-name" href={addressOf('databases', name)}>
        {name}
      </a>
      {access !== 'read-write' && (
        <div>
          <small class="warn">access: {access}</small>
        </div>
      )}
    </>
  );
}
