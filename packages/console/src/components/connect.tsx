import { shellWord } from '../../../../src/base/shell-word.ts';
import type { Status } from '../api.ts';
import { Copyable } from './copyable.tsx';
import { Dialog } from './dialog.tsx';

interface ConnectProps {
  readonly database: string;
  readonly status: Status;
  readonly close: () => void;
}

/** Shows ready-to-copy connection snippets for each supported client. */
export function Connect({ database, status, close }: ConnectProps) {
  return (
    <Dialog title={`Connect to ${database}`} isWide action={undefined} close={close}>
      <dl class="connect">
        {waysTo(database, status).map(([client, text]) => (
          <div key={client}>
            <dt>{client}</dt>
            <dd>
              <Copyable name={client} text={text} />
            </dd>
          </div>
        ))}
      </dl>
      {status.tls && (
        <p class="quiet">
          DIRECTORY contains the files from <code>dqlited cert</code>. Each client also needs its
          own certificate, password or token.
        </p>
      )}
    </Dialog>
  );
}

function waysTo(database: string, { servers, address, leader, tls }: Status): [string, string][] {
  const addresses = servers.length > 0 ? servers.map((one) => one.address) : [address];
  const list = addresses.join(',');
  const inUrl = encodeURIComponent(database);
  const url = `${location.origin}/db/${inUrl}/`;
  const inShell = `${database.startsWith('-') ? '-- ' : ''}${shellWord(database)}`;
  const inCode = JSON.stringify(database);
  const nodes = addresses.map((one) => `{Address: "${one}"}`).join(', ');
  return [
    ['@dqlited/client', `dqlite://${list}/${inUrl}${tls ? '?tls=DIRECTORY' : ''}`],
    ['libSQL, Drizzle, Prisma', url],
    ['libSQL over WebSocket', url.replace(/^http/, 'ws')],
    ['curl', `curl -d 'SELECT name FROM sqlite_schema' ${shellWord(url)}`],
    ['Shell', `dqlited sql -s ${shellWord(list)}${tls ? ' --tls-dir DIRECTORY' : ''} ${inShell}`],
    ['Python', `dqlitedbapi.connect("${leader?.address ?? address}", database=${inCode})`],
    ['Go', `store.Set(ctx, []client.NodeInfo{${nodes}})\ndb, err := sql.Open("dqlite", ${inCode})`],
  ];
}
