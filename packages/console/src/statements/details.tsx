import { useEffect, useState } from 'preact/hooks';
import { type Explanation, planLines } from '../../../../src/statistics/explain/explanation.ts';
import { type StatementRow, sendQuery } from '../api.ts';
import { Copyable } from '../components/copyable.tsx';
import { Dialog } from '../components/dialog.tsx';
import { Figure } from '../components/figure.tsx';
import { Notice } from '../components/notice.tsx';
import { clock } from '../format.ts';
import { measures } from './measures.ts';

interface DetailsProps {
  readonly row: StatementRow;
  readonly isWitness: boolean;
  readonly close: () => void;
}

/** Shows a statement's plan, the indexes that would improve it, and all of its figures. */
export function StatementDetails({ close, isWitness, row }: DetailsProps) {
  const obstacle = row.canExplain
    ? isWitness && "A witness runs no SQL. Open the leader's console to see the plan."
    : 'There is no query plan for this statement.';
  return (
    <Dialog title={`Statement in ${row.database}`} isWide action={undefined} close={close}>
      <div class="details">
        <Copyable name="statement" text={row.sql} />
        {obstacle ? <p class="quiet">{obstacle}</p> : <Plan row={row} />}
        <dl class="figures">
          {measures.map(({ text, title }) => (
            <Figure key={title} name={title} value={text(row)} />
          ))}
          <Figure name="Last run" value={clock(row.lastAt)} />
        </dl>
      </div>
    </Dialog>
  );
}

function Plan({ row: { database, sql } }: { row: StatementRow }) {
  const [result, setResult] = useState<Explanation | Error>();
  useEffect(() => {
    const closed = new AbortController();
    sendQuery<Explanation>('/api/explain', { database, sql }, closed.signal).then(
      setResult,
      setResult,
    );
    return () => closed.abort();
  }, [database, sql]);
  if (result === undefined) return <p class="quiet">Planning…</p>;
  if (result instanceof Error) return <Notice tone="bad">{result.message}</Notice>;
  const { indexes, notes, plan, planWithIndexes, summary } = result;
  return (
    <>
      {plan.length > 0 && (
        <>
          <h3>Query plan</h3>
          <pre>{planLines(plan).join('\n')}</pre>
        </>
      )}
      {planWithIndexes === null ? (
        <p>{summary}</p>
      ) : (
        <>
          <Notice tone="good">{summary}</Notice>
          <Copyable name="CREATE INDEX" text={indexes.map((index) => index.sql).join('\n')} />
          <h3>Query plan afterward</h3>
          <pre>{planLines(planWithIndexes).join('\n')}</pre>
        </>
      )}
      {notes.map((note) => (
        <p key={note} class="quiet">
          {note}
        </p>
      ))}
    </>
  );
}
