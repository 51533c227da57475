import { useState } from 'preact/hooks';
import { order, RequestFailed, type Session, type SlowText } from '../api.ts';
import { Confirm } from '../components/confirm.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { clock, counted, number, time } from '../format.ts';
import { usePolled } from '../live.ts';
import { runSql, textOf } from '../sql.ts';
import type { PageProps } from './page-props.ts';

/** What an operator is asked before the work of a client is ended. */
const questions = {
  statement: {
    title: 'End this statement?',
    text: 'It fails with "interrupted". The connection of the client stays open.',
    action: 'End it',
  },
  transaction: {
    title: 'Roll back this transaction?',
    text: 'The client hears of it with its next request.',
    action: 'Roll back',
  },
  subscription: {
    title: 'End this subscription?',
    text: 'The client is told that an operator has ended it.',
    action: 'End it',
  },
} as const;

/** What the clients do now, and which statements were slow. */
export function Activity({ viewer }: PageProps) {
  return (
    <>
      <Sessions mayEnd={viewer.mayChange} />
      <SlowStatements />
    </>
  );
}

function Sessions({ mayEnd }: { mayEnd: boolean }) {
  const { again, problem, value = [] } = usePolled<Session[]>('/api/sessions', 1000);
  const [ending, setEnding] = useState<Session>();
  const [showsAll, setShowsAll] = useState(false);
  const busy = value
    .filter(({ doing }) => doing === 'statement' || doing === 'transaction')
    .sort((a, b) => (b.forMs ?? 0) - (a.forMs ?? 0));
  const idle = value.length - busy.length;
  return (
    <section class="panel">
      <h1>Running now</h1>
      {problem && <Notice tone="bad">{problem}</Notice>}
      <Table
        label="Sessions"
        rows={showsAll ? value : busy}
        keyOf={({ id }) => id}
        empty="No statement runs, and no transaction is open."
        columns={[
          { title: 'For', isNumber: true, cell: ({ forMs }) => time(forMs) },
          {
            title: 'Database',
            cell: ({ database }) => <span class="long-name">{database ?? '–'}</span>,
          },
          { title: 'Statement', cell: (session) => <Doing session={session} /> },
          { title: 'State', cell: stateOf },
          {
            title: 'Client',
            minor: true,
            cell: ({ client, user }) => (user === 'nobody' ? client : `${user}, ${client}`),
          },
          {
            title: 'End',
            isAction: true,
            cell: (session) =>
              session.doing !== 'nothing' && (
                <button type="button" disabled={!mayEnd} onClick={() => setEnding(session)}>
                  End
                </button>
              ),
          },
        ]}
      />
      {idle > 0 && (
        <button type="button" class="plain" onClick={() => setShowsAll(!showsAll)}>
          {showsAll
            ? 'Hide those that do nothing'
            : `${counted(idle, 'more connection')} without work`}
        </button>
      )}
      {ending && (
        <Confirm
          {...questions[ending.doing === 'nothing' ? 'statement' : ending.doing]}
          run={() => end(ending)}
          close={() => {
            setEnding(undefined);
            again();
          }}
        />
      )}
    </section>
  );
}

/** @throws RequestFailed when there was nothing to end */
async function end({ id }: Session): Promise<void> {
  const { ended } = await order<{ ended: string }>('POST', `/api/sessions/${id}/kill`);
  if (ended === 'commit') {
    throw new RequestFailed('It has run already, and waits until the other servers have it.');
  }
}

function Doing({ session: { doing, sql } }: { session: Session }) {
  if (doing === 'transaction') return <em>a transaction is open</em>;
  if (doing === 'subscription' && sql === undefined) return <em>the feed of changes</em>;
  return sql === undefined ? <>–</> : <code class="text">{sql}</code>;
}

function stateOf({ doing, holdsWriteLock, waitsFor }: Session): string {
  if (doing === 'nothing') return '–';
  const awaited = doing === 'transaction' ? 'its client' : waitsFor;
  const runs = awaited === undefined || awaited === 'an SQL thread';
  const state = runs ? 'runs' : `waits for ${awaited}`;
  return holdsWriteLock ? `${state}; others wait for it` : state;
}

function SlowStatements() {
  const { problem, value = [] } = usePolled<SlowText[]>('/api/slow-statements', 3000);
  return (
    <section class="panel">
      <h1>Slow statements</h1>
      {problem && <Notice tone="bad">{problem}</Notice>}
      <Table
        label="Slow statements"
        rows={value}
        keyOf={({ database, sql }) => `${database} ${sql}`}
        empty="No statement took longer than the setting slow-statement."
        columns={[
          { title: 'Time in all', isNumber: true, cell: ({ totalMs }) => time(totalMs) },
          { title: 'Times', isNumber: true, minor: true, cell: ({ count }) => number(count) },
          {
            title: 'Longest',
            isNumber: true,
            minor: true,
            cell: ({ longestMs }) => time(longestMs),
          },
          {
            title: 'Database',
            minor: true,
            cell: ({ database }) => <span class="long-name">{database}</span>,
          },
          { title: 'Statement', cell: (text) => <Explained text={text} /> },
          { title: 'Last', minor: true, cell: ({ lastAt }) => clock(lastAt) },
        ]}
      />
    </section>
  );
}

/** A statement that shows its plan when it is opened. */
function Explained({ text: { database, last, sql } }: { text: SlowText }) {
  const [plan, setPlan] = useState<string>();
  const explain = (): void => {
    if (plan !== undefined) return;
    runSql(database, [`EXPLAIN QUERY PLAN ${sql}`]).then(
      ([result]) =>
        setPlan(
          result?.rows.map(([, , , detail]) => detail && textOf(detail)).join('\n') || 'no plan',
        ),
      (error: Error) => setPlan(error.message),
    );
  };
  const waits = `Last time: ${time(last.waitingMs)} waiting, ${time(last.committingMs)} replicating.`;
  return (
    <details onToggle={explain}>
      <summary>
        <code class="text">{sql}</code>
      </summary>
      <p>{waits}</p>
      <pre>{plan ?? '…'}</pre>
    </details>
  );
}
