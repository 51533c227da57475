import { useState } from 'preact/hooks';
import {
  type DatabaseSettingName,
  type DatabaseSettingValues,
  databaseSettingTable,
  inheritedValue,
  quotaNames,
} from '../../../../src/protocol/database-settings.ts';
import { type Status, sendCommand } from '../api.ts';
import { usePolledFromLeader } from '../live.ts';
import { typedIn } from '../typed-in.ts';
import { managedPath } from './database-dialogs.tsx';
import { Dialog } from './dialog.tsx';
import { Notice } from './notice.tsx';
import { Table } from './table.tsx';

const names = Object.keys(databaseSettingTable) as DatabaseSettingName[];

interface DatabaseSettingsProps {
  readonly database: string;
  readonly status: Status;
  readonly mayManage: boolean;
}

/** Shows a database's settings, and lets its managers change them. */
export function DatabaseSettings({ database, mayManage, status }: DatabaseSettingsProps) {
  const path = `${managedPath(database)}/settings`;
  const { again, problem, value } = usePolledFromLeader<DatabaseSettingValues>(path, 5000, status);
  const [edited, setEdited] = useState<DatabaseSettingName>();
  const [warning, setWarning] = useState<string>();
  const save = async (name: DatabaseSettingName, form: FormData): Promise<void> => {
    const sent = sendCommand<{ warning?: string }>('POST', path, { [name]: typedIn(form, name) });
    setWarning((await sent.finally(again)).warning);
  };
  const valueCell = (name: DatabaseSettingName) =>
    mayManage ? (
      <button
        type="button"
        class="plain setting"
        title={`Change ${name}`}
        onClick={() => setEdited(name)}
      >
        {value?.[name]}
      </button>
    ) : (
      value?.[name]
    );
  return (
    <section class="panel">
      <h2>Settings</h2>
      {problem && <Notice tone="bad">{problem}</Notice>}
      {warning && <Notice tone="warn">{warning}</Notice>}
      <Table
        label="Settings"
        rows={value === undefined ? [] : names}
        keyOf={String}
        empty="Loading…"
        columns={[
          { title: 'Setting', cell: String },
          { title: 'Value', cell: valueCell },
          { title: 'Description', minor: true, cell: (name) => databaseSettingTable[name].doc },
        ]}
      />
      {edited && (
        <Dialog
          title={`Change ${edited}`}
          action="Save"
          isRepeatable
          run={(form) => save(edited, form)}
          close={() => setEdited(undefined)}
        >
          <SettingField name={edited} initial={value?.[edited] ?? ''} />
          <p class="quiet">{databaseSettingTable[edited].doc}</p>
          <p class="quiet">
            With <code>{inheritedValue}</code>, the database follows the cluster's default.
          </p>
        </Dialog>
      )}
    </section>
  );
}

function SettingField({ initial, name }: { initial: string; name: DatabaseSettingName }) {
  const [value, setValue] = useState(initial);
  const onInput = ({ currentTarget }: { currentTarget: { value: string } }): void =>
    setValue(currentTarget.value);
  const field = { name, value, onInput, 'aria-label': 'Value' };
  return (
    <p>
      {quotaNames.some((quota) => quota === name) ? (
        <input {...field} required />
      ) : (
        <select {...field}>
          {[...databaseSettingTable[name].values, inheritedValue].map((one) => (
            <option key={one}>{one}</option>
          ))}
        </select>
      )}
    </p>
  );
}
