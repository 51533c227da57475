import { Fragment } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { addressOf, setParameters } from '../address.ts';
import type { Viewer } from '../api.ts';
import { Notice } from '../components/notice.tsx';
import { type Live, usePolled } from '../live.ts';
import { stalenessReason } from '../state.ts';
import { ValueText } from '../table/cell.tsx';
import { type Description, whyReadOnly } from '../table/description.ts';
import { type AddedRow, RowEdits } from '../table/edits.ts';
import { Filters } from '../table/filters.tsx';
import { Grid } from '../table/grid.tsx';
import { type Row, type Shown, useLiveRows } from '../table/live-rows.ts';
import { Pager } from '../table/pager.tsx';
import { useRowCount } from '../table/row-count.ts';
import { type OpenRow, RowEditor } from '../table/row-editor.tsx';
import { Schema } from '../table/schema.tsx';
import { parametersOf, type View, viewOf } from '../table/view.ts';

interface TablePageProps {
  readonly live: Live;
  readonly database: string;
  readonly table: string;
  /** The URL parameters, which encode the view so that a link to the page shows the same rows. */
  readonly parameters: URLSearchParams;
}

/** How long to wait after the last keystroke in a filter before running the query. */
const typingMs = 150;

const tones = { Live: 'good', 'Loading…': '', 'Not current': 'warn' } as const;

/** Shows a table as a grid that updates live. */
export function TablePage({ live, database, table, parameters }: TablePageProps) {
  const me = usePolled<Viewer>(`/api/me?${new URLSearchParams({ database })}`, 3000);
  const mayWrite = me.value?.mayWrite;
  const view = viewOf(parameters);
  const settled = useDebounced(String(parameters));
  const rows = useLiveRows(database, table, viewOf(new URLSearchParams(settled)));
  const { shown, problem } = rows;
  const silence = rows.isSilent ? 'The server has stopped confirming these rows.' : undefined;
  const staleness = stalenessReason(live) ?? silence;
  const total = useRowCount(database, shown, live.status);
  const [added, setAdded] = useState<AddedRow>();
  const [openRow, setOpenRow] = useState<OpenRow>();
  const [rowProblem, setRowProblem] = useState<string>();
  const [showsSchema, setShowsSchema] = useState(true);
  const grid = useRef<HTMLElement>(null);
  const change = (part: Partial<View>): void => {
    setRowProblem(undefined);
    setAdded(undefined);
    setParameters(parametersOf({ ...view, page: 0, ...part }));
  };
  useEffect(() => grid.current?.scrollTo({ top: 0 }), [shown?.view]);

  const open = async (
    table: Description,
    row: Pick<Row, 'identity'> & Partial<Row>,
    column?: number,
  ): Promise<void> => {
    const { identity } = row;
    setAdded(undefined);
    try {
      const isFindable = table.identity.length > 0;
      const values = isFindable ? await new RowEdits(database, table).read(identity) : row.values;
      setRowProblem(values === undefined ? 'That row was just deleted.' : undefined);
      if (values !== undefined) setOpenRow({ table, stored: { identity, values }, column });
    } catch (error) {
      setRowProblem((error as Error).message);
    }
  };
  const addRow = (table: Description): void => {
    setAdded(undefined);
    setOpenRow({ table });
  };
  const readOnly =
    mayWrite === false ? 'You have read-only access.' : shown && whyReadOnly(shown.table);
  const isLoaded =
    shown && rows.isFollowing && String(parametersOf(shown.view)) === String(parametersOf(view));
  const freshness = (problem ?? staleness) ? 'Not current' : isLoaded ? 'Live' : 'Loading…';
  const addFilter = (column = ''): void =>
    change({ filters: [...view.filters, { column, operator: '=', text: '' }], page: view.page });
  return (
    <section class="panel table-page">
      <div class="heading">
        <h1>
          <a href="#/databases">Databases</a> /{' '}
          <a href={addressOf('databases', database)}>{database}</a> / {table}
        </h1>
        {shown && (
          <p class={`state ${tones[freshness]}`} role="status">
            <span class="dot" />
            {freshness}
          </p>
        )}
      </div>
      {/* An unresponsive server is already reported at the top of every page. */}
      {problem && !live.problem && <Notice tone="bad">{problem}</Notice>}
      {staleness && !problem && !live.problem && (
        <Notice tone="warn">
          {staleness} {shown && 'The rows may be out of date.'}
        </Notice>
      )}
      {added && shown && !openRow && (
        <Notice tone="good">
          Added a row with <Key row={added} />.{' '}
          <button type="button" class="plain" onClick={() => void open(shown.table, added)}>
            Open it
          </button>
        </Notice>
      )}
      {rowProblem && <Notice tone="warn">{rowProblem}</Notice>}
      {shown === undefined && !problem && <p class="quiet">Loading…</p>}
      {shown === undefined && problem && parameters.size > 0 && (
        <a href={addressOf('databases', database, table)}>
          Show the table without sorting and filters
        </a>
      )}
      {shown && (
        <>
          <div class="buttons tools">
            <input
              type="search"
              aria-label="Search all columns"
              placeholder="Search all columns"
              value={view.search}
              onInput={({ currentTarget }) => change({ search: currentTarget.value })}
            />
            <button type="button" onClick={() => addFilter(shown.table.columns[0]?.name)}>
              Add filter
            </button>
            <span class="space" />
            {readOnly && <span class="quiet">{readOnly}</span>}
            <a class="button" href={addressOf('sql', database, table)}>
              SQL
            </a>
            <button
              type="button"
              aria-pressed={showsSchema}
              onClick={() => setShowsSchema(!showsSchema)}
            >
              Schema
            </button>
            {!readOnly && (
              <button type="button" class="main" onClick={() => addRow(shown.table)}>
                Add row
              </button>
            )}
          </div>
          <Filters
            columns={shown.table.columns}
            filters={view.filters}
            change={(filters) => change({ filters })}
          />
          <div class="beside">
            <div class="rows">
              <section ref={grid} class="grid" aria-label="Rows" aria-busy={freshness !== 'Live'}>
                <Grid
                  shown={shown}
                  action={readOnly ? 'View' : 'Edit'}
                  sortBy={(sort) => change({ sort })}
                  open={(row, column) => void open(shown.table, row, column)}
                />
                {shown.rows.length === 0 && <p class="quiet">{whyEmpty(shown)}</p>}
              </section>
              <Pager shown={shown} total={total} view={view} change={change} />
            </div>
            {showsSchema && <Schema table={shown.table} />}
          </div>
        </>
      )}
      {openRow && (
        <RowEditor
          database={database}
          row={openRow}
          mayWrite={!readOnly}
          onAdded={setAdded}
          close={() => setOpenRow(undefined)}
        />
      )}
    </section>
  );
}

function Key({ row }: { row: AddedRow }) {
  return (
    <>
      {row.key.map(({ column, value }, at) => (
        <Fragment key={column}>
          {at > 0 && ', '}
          {column} <ValueText value={value} />
        </Fragment>
      ))}
    </>
  );
}

/** Debounces `text` by `typingMs`. */
function useDebounced(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), typingMs);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}

function whyEmpty({ count, view }: Shown): string {
  if (count > 0) return 'This page is past the last row.';
  return view.search === '' && view.filters.length === 0
    ? 'There are no rows yet.'
    : 'No matching rows.';
}
