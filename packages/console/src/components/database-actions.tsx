import { useState } from 'preact/hooks';
import { addressOf } from '../address.ts';
import { noTimeout, sendCommand } from '../api.ts';
import { Confirm } from './confirm.tsx';
import {
  checkTypedName,
  ImportDatabase,
  managedPath,
  nameIn,
  TypedName,
} from './database-dialogs.tsx';
import { Dialog } from './dialog.tsx';
import { Notice } from './notice.tsx';

const actions = ['Copy', 'Import', 'Revoke tokens', 'Drop'] as const;

/** What a database's managers can do with it as a whole. */
export function DatabaseActions({ database }: { database: string }) {
  const [action, setAction] = useState<(typeof actions)[number]>();
  const [isRevoked, setRevoked] = useState(false);
  const close = (): void => setAction(undefined);
  const path = managedPath(database);
  const copy = async (form: FormData): Promise<void> => {
    const name = nameIn(form);
    await sendCommand('POST', `${path}/fork/${encodeURIComponent(name)}`, {}, noTimeout);
    location.hash = addressOf('databases', name);
  };
  const drop = async (form: FormData): Promise<void> => {
    checkTypedName(form, database);
    await sendCommand('DELETE', path);
    location.hash = addressOf('databases');
  };
  return (
    <section class="panel">
      <h2>Manage</h2>
      {isRevoked && <Notice tone="good">The earlier tokens are revoked.</Notice>}
      <div class="buttons">
        {actions.map((one) => (
          <button
            key={one}
            type="button"
            class={one === 'Drop' ? 'danger' : ''}
            onClick={() => setAction(one)}
          >
            {one}…
          </button>
        ))}
      </div>
      {action === 'Copy' && (
        <Dialog title={`Copy ${database}`} action="Copy" run={copy} close={close}>
          <label>
            Name of the copy <input name="name" required />
          </label>
        </Dialog>
      )}
      {action === 'Import' && <ImportDatabase database={database} close={close} />}
      {action === 'Revoke tokens' && (
        <Confirm
          title={`Revoke the tokens of ${database}?`}
          text="Every token that has been issued for this database loses its access to it. Passwords, certificates and tokens for all databases keep working."
          action="Revoke"
          run={() => sendCommand('POST', `${path}/revoke`).then(() => setRevoked(true))}
          close={close}
        />
      )}
      {action === 'Drop' && (
        <Dialog title={`Drop ${database}?`} action="Drop" isDangerous run={drop} close={close}>
          <p>All of its tables and settings will be deleted.</p>
          <TypedName />
        </Dialog>
      )}
    </section>
  );
}
