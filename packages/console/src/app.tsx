import { type ComponentType, Fragment } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { addressOf, useAddress } from './address.ts';
import type { Status, Viewer } from './api.ts';
import { Notice } from './components/notice.tsx';
import { useLive, usePolled } from './live.ts';
import { Activity } from './pages/activity.tsx';
import { Backups } from './pages/backups.tsx';
import { Databases } from './pages/databases.tsx';
import { Members } from './pages/members.tsx';
import { Overview } from './pages/overview.tsx';
import type { PageProps } from './pages/page-props.ts';
import { Server } from './pages/server.tsx';
import { Sql } from './pages/sql.tsx';
import { stateOf } from './state.ts';

const pages: { readonly [name: string]: { title: string; page: ComponentType<PageProps> } } = {
  '': { title: 'Overview', page: Overview },
  databases: { title: 'Databases', page: Databases },
  sql: { title: 'SQL', page: Sql },
  activity: { title: 'Activity', page: Activity },
  members: { title: 'Members', page: Members },
  backups: { title: 'Backups', page: Backups },
  server: { title: 'Server', page: Server },
};

const everybody: Viewer = { name: 'nobody', mayChange: false, mayCreate: false };

export function App() {
  const response = useLive();
  const live = typeof response === 'string' ? undefined : response;
  const { value: viewer = everybody } = usePolled<Viewer>('/api/me', 3000);
  const { parts, parameters } = useAddress();
  const [name = '', ...rest] = parts;
  const { page: Page, title } = pages[name] ?? { page: Overview, title: 'Overview' };
  useEffect(() => {
    document.title = `${title} · dqlited`;
  }, [title]);
  // The link to the SQL editor leads to the database that the user looked at last.
  const chosen = useRef<string[]>([]);
  if ((name === 'databases' || name === 'sql') && rest[0]) chosen.current = [rest[0]];
  const state = live && stateOf(live);
  return (
    <>
      <button type="button" class="skip" onClick={toContent}>
        Skip to content
      </button>
      <header class="top">
        <a class="brand" href="#/">
          dqlited
        </a>
        <p class={`state ${state?.tone ?? ''}`} role="status">
          <span class="dot" />
          {state?.short ?? 'Connecting…'}
        </p>
        <nav aria-label="Pages">
          {Object.entries(pages).map(([key, { title }]) => (
            <a
              key={key}
              href={addressOf(key, ...(key === 'sql' ? chosen.current : []))}
              aria-current={key === name ? 'page' : undefined}
            >
              {title}
            </a>
          ))}
        </nav>
      </header>
      <main id="content" tabIndex={-1}>
        {live?.problem && (
          <Notice tone="bad">
            {live.problem} This page shows the last known state.{' '}
            <OtherConsoles status={live.status} />
          </Notice>
        )}
        {typeof response === 'string' && <Notice tone="bad">{response}</Notice>}
        {live ? (
          <Page live={live} viewer={viewer} rest={rest} parameters={parameters} />
        ) : (
          <p class="quiet">Connecting…</p>
        )}
      </main>
    </>
  );
}

/** Links to the same page on the other members, for when this server does not respond. */
function OtherConsoles({ status: { id, servers } }: { status: Status }) {
  // A browser cannot reach a Unix socket.
  const others = servers.filter((one) => one.id !== id && !one.address.startsWith('@'));
  return (
    <>
      {others.map(({ address }, at) => (
        <Fragment key={address}>
          {at === 0 ? 'Try another member: ' : ', '}
          <a href={`//${address}/${location.hash}`}>{address}</a>
        </Fragment>
      ))}
    </>
  );
}

function toContent(): void {
  document.getElementById('content')?.focus();
}
