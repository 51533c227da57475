import { useState } from 'preact/hooks';
import { parseCount } from '../../../../src/base/quantities.ts';
import { type LogEntry, RequestFailed, type Setting, sendCommand } from '../api.ts';
import { Dialog } from '../components/dialog.tsx';
import { Extensions } from '../components/extensions.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { clock, details } from '../format.ts';
import { usePolled } from '../live.ts';
import { hasShortId } from '../server-names.ts';
import { typedIn } from '../typed-in.ts';
import type { PageProps } from './page-props.ts';

/** Shows this server's extensions and, to an administrator, its log and settings. */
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
      {viewer.mayChange && <Log />}
      {viewer.mayChange && <Settings />}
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

function Settings() {
  const { again, problem, value = [] } = usePolled<Setting[]>('/api/settings', 10_000);
  const [edited, setEdited] = useState<Setting>();
  const close = (): void => {
    setEdited(undefined);
    again();
  };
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
              setting.live ? (
                <button
                  type="button"
                  class="plain setting"
                  title={`Change ${keyOf(setting.name)}`}
                  onClick={() => setEdited(setting)}
                >
                  {textOf(setting)}
                </button>
              ) : (
                textOf(setting)
              ),
          },
          { title: 'Description', minor: true, cell: ({ doc }) => doc },
        ]}
      />
      {edited && <EditSetting setting={edited} close={close} />}
    </section>
  );
}

/** Converts a setting's name to its key in the configuration file. */
function keyOf(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** Formats a setting's value, with its unit if it is a bare number. */
function textOf({ unit, value = '–' }: Setting): string {
  return unit !== undefined && /^[1-9]\d*$/.test(value) ? `${value} ${unit}` : value;
}

function EditSetting({ close, setting }: { setting: Setting; close: () => void }) {
  const { doc, name, unit } = setting;
  const save = async (form: FormData): Promise<void> => {
    const text = typedIn(form, 'value');
    // The server would read it as milliseconds, where the user may mean seconds.
    if (unit !== undefined && (parseCount(text) ?? 0) > 0)
      throw new RequestFailed(`Add a unit, as in ${text} ms or ${text} s.`);
    await sendCommand('PUT', `/api/settings/${name}`, text);
  };
  return (
    <Dialog title={`Change ${keyOf(name)}`} action="Save" isRepeatable run={save} close={close}>
      <p>
        <input name="value" aria-label="Value" required defaultValue={textOf(setting)} />
      </p>
      <p class="quiet">{doc}.</p>
      <p class="quiet">The change applies to this server at once, and lasts until it restarts.</p>
    </Dialog>
  );
}
