import { useState } from 'preact/hooks';
import { type LogEntry, type Setting, sendCommand } from '../api.ts';
import { Extensions } from '../components/extensions.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { clock, details } from '../format.ts';
import { usePolled } from '../live.ts';
import { hasShortId } from '../server-names.ts';
import type { PageProps } from './page-props.ts';

/** Shows this server's extensions, log and settings. */
export function Server({ live: { status }, viewer }: PageProps) {
  return (
    <>
      <section class="panel">
        <h1>Server {hasShortId(status) ? status.id : status.address}</h1>
        <p>
          Version {status.version} with {status.engine}, at {status.address}, with ID {status.id}.
          Its data is in <code>{status.dataDir}</code>, and its log is written with {status.disk}.
        </p>
      </section>
      <Extensions status={status} />
      <Log />
      <Settings mayChange={viewer.mayChange} />
    </>
  );
}

function Log() {
  const { problem, value = [] } = usePolled<LogEntry[]>('/api/log', 2000);
  const [onlyProblems, setOnlyProblems] = useState(false);
  const shown = onlyProblems ? value.filter(({ level }) => level !== 'info') : value;
  return (
    <section class="panel">
      <h2>Log</h2>
      <label class="check">
        <input
          type="checkbox"
          checked={onlyProblems}
          onChange={(event) => setOnlyProblems(event.currentTarget.checked)}
        />
        Only warnings and errors
      </label>
      {problem && <Notice tone="bad">{problem}</Notice>}
      <Table
        label="Log"
        rows={shown}
        keyOf={({ at, fields, message }) => `${at}${message}${fields}`}
        empty="No log entries."
        columns={[
          { title: 'Time', cell: ({ at }) => clock(at) },
          { title: 'Level', cell: ({ level }) => <span class={`level ${level}`}>{level}</span> },
          { title: 'Message', cell: ({ message }) => message },
          {
            title: 'Details',
            minor: true,
            cell: ({ fields }) => <span class="text">{details(fields)}</span>,
          },
        ]}
      />
    </section>
  );
}

function Settings({ mayChange }: { mayChange: boolean }) {
  const { again, problem, value = [] } = usePolled<Setting[]>('/api/settings', 10_000);
  return (
    <section class="panel">
      <h2>Settings</h2>
      <p class="quiet">Changes made here last only until the server restarts.</p>
      {problem && <Notice tone="bad">{problem}</Notice>}
      <Table
        label="Settings"
        rows={[...value].sort((a, b) => Number(b.live) - Number(a.live))}
        keyOf={({ name }) => name}
        empty="No settings."
        columns={[
          { title: 'Setting', cell: ({ name }) => keyOf(name) },
          {
            title: 'Value',
            cell: (setting) =>
              setting.live && mayChange ? (
                <Edit setting={setting} changed={again} />
              ) : (
                (setting.value ?? '–')
              ),
          },
          { title: 'Description', minor: true, cell: ({ doc }) => doc },
        ]}
      />
    </section>
  );
}

/** Converts a setting's name to its key in the configuration file. */
function keyOf(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

function Edit({
  changed,
  setting: { name, value = '' },
}: {
  setting: Setting;
  changed: () => void;
}) {
  const [problem, setProblem] = useState<string>();
  const change = (event: Event): void => {
    const text = (event.currentTarget as HTMLInputElement).value;
    sendCommand('PUT', `/api/settings/${name}`, text).then(
      () => {
        setProblem(undefined);
        changed();
      },
      (error: Error) => setProblem(error.message),
    );
  };
  return (
    <>
      {/* With `value`, every rerender would discard what the user is typing. */}
      <input
        key={value}
        defaultValue={value}
        aria-label={keyOf(name)}
        size={10}
        onChange={change}
      />
      {problem && <Notice tone="bad">{problem}</Notice>}
    </>
  );
}
