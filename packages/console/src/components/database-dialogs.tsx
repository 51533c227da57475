import { useRef, useState } from 'preact/hooks';
import { addressOf } from '../address.ts';
import { order, RequestFailed, upload } from '../api.ts';
import { Dialog } from './dialog.tsx';

/** Where the server manages a database. */
export function managedPath(database: string): string {
  return `/v1/namespaces/${encodeURIComponent(database)}`;
}

export function CreateDatabase({ close }: { close: () => void }) {
  const create = async (form: FormData): Promise<void> => {
    const name = nameIn(form);
    await order('POST', `${managedPath(name)}/create`);
    close();
    location.hash = addressOf('databases', name);
  };
  return (
    <Dialog title="New database" action="Create" run={create} close={close}>
      <label>
        Name <input name="name" required placeholder="app" />
      </label>
    </Dialog>
  );
}

/** Makes a new database of an SQLite file, or replaces the content of `database`. */
export function ImportDatabase({ database, close }: { database?: string; close: () => void }) {
  const [typed, setTyped] = useState<string>();
  const [suggested, setSuggested] = useState('');
  const loaded = useRef<{ name: string; warnings: string[] } | undefined>(undefined);
  const [isWarning, setWarning] = useState(false);
  const load = async (form: FormData): Promise<void> => {
    const name = database ?? nameIn(form);
    const headers = database === undefined ? { 'if-none-match': '*' } : {};
    const warnings = await upload(`${managedPath(name)}/file`, form.get('file') as File, headers);
    loaded.current = { name, warnings };
    if (warnings.length === 0) leave();
  };
  const leave = (): void => {
    close();
    if (loaded.current) location.hash = addressOf('databases', loaded.current.name);
  };
  if (isWarning) {
    return (
      <Dialog key="warnings" title="Imported, with warnings" action={undefined} close={leave}>
        {loaded.current?.warnings.map((warning) => (
          <p key={warning}>{warning}</p>
        ))}
      </Dialog>
    );
  }
  return (
    <Dialog
      title={
        database === undefined ? 'Import an SQLite file' : `Replace ${database} by an SQLite file`
      }
      action={database === undefined ? 'Import' : 'Replace'}
      isDangerous={database !== undefined}
      run={load}
      close={() => (loaded.current?.warnings.length ? setWarning(true) : close())}
    >
      <label>
        File
        <input
          type="file"
          name="file"
          required
          onChange={({ currentTarget }) =>
            setSuggested(currentTarget.files?.[0]?.name.replace(/\.\w+$/, '') ?? '')
          }
        />
      </label>
      {database === undefined ? (
        <label>
          Name of the new database
          <input
            name="name"
            required
            value={typed ?? suggested}
            onInput={({ currentTarget }) => setTyped(currentTarget.value)}
          />
        </label>
      ) : (
        <p>
          All present tables and rows will be gone. Clients see them until the whole file is in the
          cluster.
        </p>
      )}
      <p class="quiet">
        The file is checked first. If a <code>-wal</code> file lies beside it, use{' '}
        <code>dqlited import</code>, which reads both.
      </p>
    </Dialog>
  );
}

function nameIn(form: FormData): string {
  const name = String(form.get('name')).trim();
  // Browsers take dots in a path for directories.
  if (/^\.{0,2}$/.test(name)) throw new RequestFailed('This name cannot be part of a URL.');
  return name;
}
