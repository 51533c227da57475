import { useState } from 'preact/hooks';
import { type Member, type Status, sendCommand } from '../api.ts';
import { Confirm } from '../components/confirm.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { number, time } from '../format.ts';
import { nameOf } from '../server-names.ts';
import { problemOf } from '../state.ts';
import { typedIn } from '../typed-in.ts';
import type { PageProps } from './page-props.ts';

interface Change {
  readonly title: string;
  readonly text: string;
  readonly action: string;
  readonly run: () => Promise<unknown>;
}

/** Lists the cluster's members, and lets an operator add or remove them and transfer leadership. */
export function Members({ live: { status }, viewer }: PageProps) {
  const [change, setChange] = useState<Change>();
  const { mayChange } = viewer;
  return (
    <>
      <section class="panel">
        <h1>Members</h1>
        {!mayChange && (
          <Notice tone="warn">You do not have permission to change the cluster.</Notice>
        )}
        <Table
          label="Members"
          rows={status.servers}
          keyOf={({ id }) => id}
          empty="This server is not a member of a cluster."
          columns={[
            { title: 'ID', cell: ({ id }) => id },
            { title: 'Address', cell: ({ address }) => <a href={`//${address}/`}>{address}</a> },
            {
              title: 'Role',
              cell: ({ id, role }) => (id === status.leader?.id ? `${role}, leader` : role),
            },
            { title: 'State', cell: (member) => <MemberState member={member} /> },
            { title: 'Lag', isNumber: true, minor: true, cell: (member) => lagOf(member, status) },
            {
              title: 'Last response',
              isNumber: true,
              minor: true,
              cell: ({ answeredMs, connected }) => time(connected ? answeredMs : undefined),
            },
            {
              title: 'Actions',
              isAction: true,
              cell: (member) => (
                <div class="buttons">
                  <button
                    type="button"
                    disabled={
                      !mayChange ||
                      member.role !== 'voter' ||
                      member.id === status.leader?.id ||
                      problemOf(member) !== undefined
                    }
                    onClick={() => setChange(transferTo(member))}
                  >
                    Make leader
                  </button>
                  <button
                    type="button"
                    disabled={!mayChange}
                    onClick={() => setChange(removalOf(member))}
                  >
                    Remove
                  </button>
                </div>
              ),
            },
          ]}
        />
      </section>
      <AddServer status={status} mayChange={mayChange} propose={setChange} />
      {change && <Confirm {...change} close={() => setChange(undefined)} />}
    </>
  );
}

function MemberState({ member }: { member: Member }) {
  const problem = problemOf(member);
  return <span class={problem === undefined ? 'good' : 'bad'}>{problem ?? 'healthy'}</span>;
}

function lagOf({ matchIndex }: Member, { lastIndex }: Status): string {
  return matchIndex === undefined ? '–' : number(Math.max(0, lastIndex - matchIndex));
}

function transferTo({ address, id }: Member): Change {
  return {
    title: `Make ${nameOf({ address, id })} the leader?`,
    text: `${address} will take over. Requests will pause briefly, but none will be lost.`,
    action: 'Make leader',
    run: () => sendCommand('POST', `/api/members/${id}/lead`),
  };
}

function removalOf({ address, id }: Member): Change {
  return {
    title: `Remove ${nameOf({ address, id })}?`,
    text: `${address} will stop receiving data. To reuse it, empty its data directory and let it rejoin with a new ID.`,
    action: 'Remove server',
    run: () => sendCommand('DELETE', `/api/members/${id}`),
  };
}

interface AddServerProps {
  readonly status: Status;
  readonly mayChange: boolean;
  readonly propose: (change: Change) => void;
}

/**
 * A form for adding a server that was started with --no-bootstrap. Servers started without that
 * flag join the cluster automatically.
 */
function AddServer({ mayChange, propose, status }: AddServerProps) {
  const add = (event: SubmitEvent): void => {
    event.preventDefault();
    const form = event.currentTarget as HTMLFormElement;
    const [id, address] = ['id', 'address'].map((field) => typedIn(new FormData(form), field));
    propose({
      title: `Add server ${id}?`,
      text: `The server at ${address} will become a member, and may receive a copy of every database.`,
      action: 'Add server',
      run: () => sendCommand('POST', '/api/members', { id, address }).then(() => form.reset()),
    });
  };
  return (
    <section class="panel">
      <h2>Add a server</h2>
      <p>A new server joins automatically when you start it like this:</p>
      <pre class="wrapped">dqlited start --address HOST:9001 --join {status.address}</pre>
      <p>
        Or add one that was started with <code>--no-bootstrap</code>:
      </p>
      <form onSubmit={add}>
        <label>
          ID <input name="id" inputMode="numeric" pattern="\s*[0-9]+\s*" required size={6} />
        </label>
        <label>
          Address <input name="address" placeholder="10.0.0.4:9001" required />
        </label>
        <button type="submit" disabled={!mayChange}>
          Add…
        </button>
      </form>
    </section>
  );
}
