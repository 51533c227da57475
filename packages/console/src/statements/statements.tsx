import { useState } from 'preact/hooks';
import { hidesScan } from '../../../../src/protocol/statement-statistics.ts';
import { type StatementReport, type StatementRow, sendCommand } from '../api.ts';
import { Bottlenecks } from '../components/bottlenecks.tsx';
import { Confirm } from '../components/confirm.tsx';
import { Notice } from '../components/notice.tsx';
import { type Column, Table } from '../components/table.tsx';
import { number } from '../format.ts';
import { type Live, usePolled } from '../live.ts';
import { StatementDetails } from './details.tsx';
import { measures } from './measures.ts';

const maxShown = 50;
/** Each request makes the server ask all other members. */
const everyMs = 5000;

/** Shows the cluster's statement statistics. The server sorts them, since it sends only the top. */
export function Statements({ bottlenecks, status }: Pick<Live, 'bottlenecks' | 'status'>) {
  const { isWitness } = status;
  const [sort, setSort] = useState('total');
  const [database, setDatabase] = useState('');
  const [opened, setOpened] = useState<StatementRow>();
  const [isResetting, setResetting] = useState(false);
  const filter = database === '' ? {} : { database };
  const query = new URLSearchParams({ ...filter, sort, limit: String(maxShown) });
  const { again, problem, value } = usePolled<StatementReport>(`/api/statements?${query}`, everyMs);
  const { count = 0, statements = [], totalMs = 0, unanswered = [] } = value ?? {};
  // The status names only the first databases, so the menu also offers those in the report.
  const reported = statements.map((row) => row.database);
  const databases = [...new Set([...status.databases, ...reported, database])].filter(Boolean);
  const statement: Column<StatementRow> = {
    title: 'Statement',
    cell: (row) => (
      <button type="button" class="plain statement" onClick={() => setOpened(row)}>
        <code class="text">{row.sql}</code>
        <small>
          {row.database} · {shareOf(row, totalMs)} of the time
          {hidesScan(row) && ' · reads many rows, perhaps through a weak index'}
        </small>
      </button>
    ),
  };
  const figures = measures
    .filter(({ isDetail }) => !isDetail)
    .map(
      (measure): Column<StatementRow> => ({
        title: measure.title,
        isNumber: true,
        minor: measure.sort !== sort && measure.sort !== 'total' && measure.sort !== 'calls',
        sorting: { isActive: measure.sort === sort, activate: () => setSort(measure.sort) },
        cell: (row) => {
          const text = measure.text(row);
          return /^0( ms)?$/.test(text) ? <span class="quiet">0</span> : text;
        },
      }),
    );
  return (
    <section class="panel statements">
      <div class="heading">
        <h1>Statements</h1>
        <div class="buttons">
          <select
            aria-label="Database"
            value={database}
            onChange={(event) => setDatabase(event.currentTarget.value)}
          >
            <option value="">All databases</option>
            {databases.map((name) => (
              <option key={name} value={name}>
                {name}
              </option>
            ))}
          </select>
          <button type="button" onClick={() => setResetting(true)}>
            Reset
          </button>
        </div>
      </div>
      {problem && <Notice tone="bad">{problem}</Notice>}
      {unanswered.map(({ address, reason }) => (
        <Notice key={address} tone="warn">
          The statements that ran on {address} are missing: {reason}.
        </Notice>
      ))}
      <Bottlenecks
        bottlenecks={bottlenecks.filter(
          (one) => database === '' || (one.database ?? database) === database,
        )}
      />
      <Table
        label="Statements"
        rows={statements}
        keyOf={(row) => `${row.id} ${row.database}`}
        empty={value === undefined ? 'Loading…' : 'No statements have run yet.'}
        columns={[statement, ...figures]}
      />
      {count > statements.length && (
        <p class="quiet">
          These are the top {statements.length} of {number(count)} statements.
        </p>
      )}
      {opened && (
        <StatementDetails
          row={opened}
          isWitness={isWitness === true}
          close={() => setOpened(undefined)}
        />
      )}
      {isResetting && (
        <Confirm
          title="Reset the statistics?"
          text={`Every server will count from zero again for ${database === '' ? 'all databases that you may write to' : database}.`}
          action="Reset"
          run={() => sendCommand('DELETE', `/api/statements?${new URLSearchParams(filter)}`)}
          close={() => {
            setResetting(false);
            again();
          }}
        />
      )}
    </section>
  );
}

function shareOf({ totalMs }: StatementRow, allMs: number): string {
  const percent = allMs === 0 ? 0 : (100 * totalMs) / allMs;
  return percent < 1 ? 'under 1 %' : `${Math.round(percent)} %`;
}
