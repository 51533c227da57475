import { useRef, useState } from 'preact/hooks';
import { addressOf } from '../address.ts';
import { RequestFailed, sendCommand, upload } from '../api.ts';
import { typedIn } from '../typed-in.ts';
import { Dialog } from './dialog.tsx';

/** Returns the path of a database in the server's management API. */
export function managedPath(database: string): string {
  return `/v1/namespaces/${encodeURIComponent(database)}`;
}

export function CreateDatabase({ close }: { close: () => void }) {
  const create = async (form: FormData): Promise<void> => {
    const name = nameIn(form);
    await sendCommand('POST', `${managedPath(name)}/create`);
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

/** Imports an SQLite file, either as a new database or to replace the contents of `database`. */
export function ImportDatabase({ database, close }: { database?: string; close: () => void }) {
  const [typed, setTyped] = useState<string>();
  const [suggested, setSuggested] = useState('');
  const loaded = useRef<{ name: string; warnings: string[] } | undefined>(undefined);
  const [isWarning, setWarning] = useState(false);
  const load = async (form: FormData): Promise<void> => {
    if (database !== undefined) checkTypedName(form, database);
    const name = database ?? nameIn(form);
    const headers = database === undefined ? { 'if-none-match': '*' } : {};
    const file = form.get('file') as File;
    const query = new URLSearchParams({
      filename: file.name,
      replace: `${database !== undefined}`,
    });
    const warnings = await upload(`${managedPath(name)}/file?${query}`, file, headers);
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
        database === undefined ? 'Import an SQLite file' : `Replace ${database} with an SQLite file`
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
        <>
          <p>
            All existing tables and rows will be deleted. Clients continue to see them until the
            import is complete.
          </p>
          <TypedName />
        </>
      )}
      <p class="quiet">
        The file is validated first. If it has a <code>-wal</code> file, use{' '}
        <code>dqlited import</code>, which reads both.
      </p>
    </Dialog>
  );
}

/** Asks for the name of a database whose data is about to be deleted. See `checkTypedName`. */
export function TypedName() {
  return (
    <label>
      Type the database's name to confirm <input name="name" required autocomplete="off" />
    </label>
  );
}

/** @throws RequestFailed unless the user has typed the database's name into `TypedName` */
export function checkTypedName(form: FormData, database: string): void {
  if (typedIn(form, 'name') !== database.trim()) throw new RequestFailed('That is not its name.');
}

/** @throws RequestFailed unless the form's field `name` can name a database */
export function nameIn(form: FormData): string {
  const name = typedIn(form, 'name');
  // Reject an empty name, `.` and `..`, because a browser would interpret them as part of the URL's
  // path rather than as a name.
  if (/^\.{0,2}$/.test(name)) throw new RequestFailed('This name cannot be used in a URL.');
  return name;
}
