import { useState } from 'preact/hooks';
import type { PeerSessions } from '../../../../src/observe/peer-sessions.ts';
import { type Json, RequestFailed, type Session, type Status, sendCommand } from '../api.ts';
import { Confirm } from '../components/confirm.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { counted, time } from '../format.ts';
import { usePolled } from '../live.ts';
import { shortAddress } from '../server-names.ts';
import { Statements } from '../statements/statements.tsx';
import type { PageProps } from './page-props.ts';

/** A session, with the address of its server unless that is the console's own. */
type Listed = Session & { readonly server?: string };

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

type Endable = Listed & { readonly doing: keyof typeof questions };

function isEndable(session: Listed): session is Endable {
  return Object.hasOwn(questions, session.doing);
}

/** Shows what clients are currently doing, and which statements have cost the most. */
export function Activity({ live, viewer }: PageProps) {
  return (
    <>
      <Sessions mayEnd={viewer.mayChange} status={live.status} />
      <Statements bottlenecks={live.bottlenecks} status={live.status} />
    </>
  );
}

function Sessions({ mayEnd, status }: { mayEnd: boolean; status: Status }) {
  const own = usePolled<Session[]>('/api/sessions', 1000);
  // The others are polled separately, so that a hung member does not delay this server's sessions.
  const peers = usePolled<Json<PeerSessions>>('/api/peers/sessions', 1000);
  const value: Listed[] = [...(own.value ?? []), ...(peers.value?.sessions ?? [])];
  const problem = own.problem ?? peers.problem;
  const [ending, setEnding] = useState<Endable>();
  const [showsAll, setShowsAll] = useState(false);
  const busy = value
    .filter(({ doing }) => ['statement', 'transaction', 'import'].includes(doing))
    .sort((a, b) => (b.forMs ?? 0) - (a.forMs ?? 0));
  const idle = value.length - busy.length;
  return (
    <section class="panel">
      <h1>Running now</h1>
      {problem && <Notice tone="bad">{problem}</Notice>}
      {peers.value?.unanswered.map(({ address, reason }) => (
        <Notice key={address} tone="warn">
          The clients of {address} are missing: {reason}.
        </Notice>
      ))}
      <Table
        label="Sessions"
        rows={showsAll ? value : busy}
        keyOf={({ id, server }) => `${server} ${id}`}
        empty={
          own.value && peers.value ? 'No running statements or open transactions.' : 'Loading…'
        }
        columns={[
          { title: 'ID', isNumber: true, cell: ({ id }) => id },
          { title: 'Duration', isNumber: true, cell: ({ forMs }) => time(forMs) },
          {
            title: 'Database',
            cell: ({ database }) => <span class="long-name">{database ?? '–'}</span>,
          },
          { title: 'Statement', cell: (session) => <Doing session={session} /> },
          { title: 'State', cell: (session) => <State session={session} all={value} /> },
          {
            title: 'Server',
            minor: true,
            cell: ({ server }) => shortAddress(server ?? status.address),
          },
          {
            title: 'Client',
            minor: true,
            cell: ({ client, user }) => (user === 'nobody' ? client : `${user}, ${client}`),
          },
          {
            title: 'End',
            isAction: true,
            cell: (session) =>
              isEndable(session) && (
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
          {...questions[ending.doing]}
          sql={ending.sql}
          run={() => end(ending)}
          close={() => {
            setEnding(undefined);
            own.again();
            peers.again();
          }}
        />
      )}
    </section>
  );
}

/** @throws RequestFailed if it is too late to end the work that the user saw */
async function end({ doing, id, server, work }: Listed): Promise<void> {
  const place = server === undefined ? '/api' : `/api/peers/${encodeURIComponent(server)}`;
  const path = `${place}/sessions/${id}/kill?${new URLSearchParams(work && { work })}`;
  const { ended } = await sendCommand<{ ended: string }>('POST', path);
  if (ended === 'nothing' || ended === 'gone') {
    const what = doing === 'relay' ? 'connection' : doing;
    const otherwise = doing === 'transaction' ? ', or is running a statement' : '';
    throw new RequestFailed(`That ${what} has ended${otherwise}.`);
  }
  if (ended === 'commit') {
    throw new RequestFailed('The statement has already run, and is being replicated.');
  }
}

function Doing({ session: { doing, sql, subscription } }: { session: Session }) {
  if (doing === 'transaction') return <em>open transaction</em>;
  if (doing === 'import') return <em>import of a file</em>;
  if (doing === 'relay') return <em>relayed to the leader</em>;
  if (subscription === 'follow') return <em>dqlited follow</em>;
  if (subscription === 'changes') return <em>change feed</em>;
  return sql === undefined ? <>–</> : <code class="text">{sql}</code>;
}

/** Shows what a session is waiting for, who blocks it, and how many others it blocks. */
function State({ all, session }: { all: readonly Listed[]; session: Listed }) {
  const { blockedBy, id, server } = session;
  const neighbors = all.filter((one) => one.server === server);
  const blocker = neighbors.find((one) => one.id === blockedBy);
  const blocked = neighbors.filter((one) => one.blockedBy === id).length;
  return (
    <>
      {stateOf(session)}
      {blockedBy !== undefined && (
        <div class="warn">
          blocked by {blocker?.doing === 'import' ? 'the import of ' : ''}connection {blockedBy}
        </div>
      )}
      {blocked > 0 && <div class="warn">blocks {counted(blocked, 'connection')}</div>}
    </>
  );
}

function stateOf({ doing, holdsWriteLock, isRunning, waitsFor }: Session): string {
  if (doing === 'nothing' || doing === 'relay') return '–';
  const awaited = doing === 'transaction' ? 'its client' : waitsFor;
  const state =
    isRunning || (doing === 'import' && awaited === undefined)
      ? 'running'
      : `waiting for ${awaited}`;
  return holdsWriteLock ? `${state}; holds the write lock` : state;
}
