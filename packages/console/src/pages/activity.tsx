import { useState } from 'preact/hooks';
import { RequestFailed, type Session, sendCommand } from '../api.ts';
import { Confirm } from '../components/confirm.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { counted, time } from '../format.ts';
import { usePolled } from '../live.ts';
import { Statements } from '../statements/statements.tsx';
import type { PageProps } from './page-props.ts';

/** The confirmation prompts for killing a client's work. */
const questions = {
  statement: {
    title: 'Interrupt this statement?',
    text: 'The statement will fail with "interrupted". The connection stays open.',
    action: 'Interrupt',
  },
  transaction: {
    title: 'Roll back this transaction?',
    text: 'The client will be notified on its next request.',
    action: 'Roll back',
  },
  subscription: {
    title: 'End this subscription?',
    text: 'The client will be notified that an operator ended the subscription.',
    action: 'End subscription',
  },
  relay: {
    title: 'Close this connection?',
    text: 'The leader will end its statement and roll back its transaction.',
    action: 'Close connection',
  },
} as const;

/** Shows what clients are currently doing, and which statements have cost the most. */
export function Activity({ live, viewer }: PageProps) {
  return (
    <>
      <Sessions mayEnd={viewer.mayChange} />
      <Statements bottlenecks={live.bottlenecks} status={live.status} />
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
        empty="No running statements or open transactions."
        columns={[
          { title: 'Duration', isNumber: true, cell: ({ forMs }) => time(forMs) },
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
          {showsAll ? 'Hide idle connections' : `Show ${counted(idle, 'idle connection')}`}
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

/** @throws RequestFailed if it is too late to kill the statement */
async function end({ id }: Session): Promise<void> {
  const { ended } = await sendCommand<{ ended: string }>('POST', `/api/sessions/${id}/kill`);
  if (ended === 'commit') {
    throw new RequestFailed('The statement has already run, and is being replicated.');
  }
}

function Doing({ session: { doing, sql, subscription } }: { session: Session }) {
  if (doing === 'transaction') return <em>open transaction</em>;
  if (doing === 'relay') return <em>relayed to the leader</em>;
  if (subscription === 'follow') return <em>dqlited follow</em>;
  if (subscription === 'changes') return <em>change feed</em>;
  return sql === undefined ? <>–</> : <code class="text">{sql}</code>;
}

function stateOf({ doing, holdsWriteLock, isRunning, waitsFor }: Session): string {
  if (doing === 'nothing' || doing === 'relay') return '–';
  const awaited = doing === 'transaction' ? 'its client' : waitsFor;
  const state = isRunning ? 'running' : `waiting for ${awaited}`;
  return holdsWriteLock ? `${state}; holds the write lock` : state;
}
