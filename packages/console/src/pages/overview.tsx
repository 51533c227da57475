import type { LogEntry, Status } from '../api.ts';
import { Bottlenecks } from '../components/bottlenecks.tsx';
import { Chart } from '../components/chart.tsx';
import { ClusterPicture } from '../components/cluster-picture.tsx';
import { Conditions } from '../components/conditions.tsx';
import { Figure } from '../components/figure.tsx';
import { sentenceOf } from '../events.ts';
import { bytes, clock, number, time } from '../format.ts';
import { usePolled } from '../live.ts';
import { stateOf } from '../state.ts';
import type { PageProps } from './page-props.ts';

/** Shows the cluster's current health and load. */
export function Overview({ live, viewer }: PageProps) {
  const { load, moments, status } = live;
  const state = stateOf(live);
  const times = moments.map(({ at }) => at / 1000);
  const last = moments.at(-1)?.rates;
  return (
    <div class="overview">
      <section class="panel cluster" aria-label="Cluster">
        <div class="sentence">
          <h1 class={state.tone}>{state.short}</h1>
          <p>
            {state.long}{' '}
            {status.state !== 'leader' && status.leader !== undefined && (
              <a href={`//${status.leader.address}/`}>Open the leader's console</a>
            )}
          </p>
        </div>
        <ClusterPicture status={status} writesPerSecond={last?.writes.perSecond ?? 0} />
        <Conditions conditions={live.conditions} />
        <Bottlenecks bottlenecks={live.bottlenecks} />
      </section>
      <section class="panel">
        <Chart
          title={
            status.state === 'leader' ? 'Requests per second' : 'Requests per second on this server'
          }
          times={times}
          print={number}
          lines={[
            {
              label: 'reads',
              colour: 'read',
              values: moments.map(({ rates }) => rates.reads.perSecond),
            },
            {
              label: 'writes',
              colour: 'write',
              values: moments.map(({ rates }) => rates.writes.perSecond),
            },
          ]}
        />
      </section>
      <section class="panel">
        <Chart
          title="Request latency"
          times={times}
          print={time}
          clipsOutliers
          lines={[
            {
              label: 'reads, p99',
              colour: 'read',
              values: moments.map(({ rates }) => rates.reads.p99Ms),
            },
            {
              label: 'writes, median',
              colour: 'write',
              dashed: true,
              values: moments.map(({ rates }) => rates.writes.medianMs),
            },
            {
              label: 'writes, p99',
              colour: 'write',
              values: moments.map(({ rates }) => rates.writes.p99Ms),
            },
          ]}
        />
      </section>
      <section class="panel">
        <h2>Where requests spend their time</h2>
        <Phases live={live} />
        <dl class="figures">
          <Figure name="In flight" value={number(load.requestsUnderWay)} />
          <Figure name="Connections" value={number(status.connections)} />
          <Figure name="Main thread" value={`${Math.round((last?.busy ?? 0) * 100)} %`} />
          <Figure name="Memory" value={bytes(load.residentBytes)} />
          <Figure name="Databases" value={number(status.databaseCount ?? 0)} />
          <Figure name="Uptime" value={time(status.uptimeMs)} />
        </dl>
      </section>
      {viewer.mayChange && (
        <section class="panel">
          <h2>Recent events</h2>
          <Events servers={status.servers} />
        </section>
      )}
    </div>
  );
}

const phases = ['waiting', 'running', 'replicating', 'sending'] as const;

/** Shows how request time was divided between phases over the last ten seconds. */
function Phases({ live: { moments } }: Pick<PageProps, 'live'>) {
  const since = Date.now() - 10_000;
  const recent = moments.filter(({ at }) => at > since).map(({ rates }) => rates.phases);
  const sums = phases.map((phase) => recent.reduce((sum, one) => sum + one[phase], 0));
  const all = sums.reduce((sum, one) => sum + one, 0);
  if (all === 0) return <p class="quiet">No requests in the last ten seconds.</p>;
  return (
    <>
      <div class="shares" aria-hidden="true">
        {phases.map((phase, i) => (
          <span key={phase} class={phase} style={{ flexGrow: (sums[i] ?? 0) / all }} />
        ))}
      </div>
      <ul class="legend">
        {phases.map((phase, i) => (
          <li key={phase}>
            <span class={`key ${phase}`} />
            {phase} <b>{Math.round(((sums[i] ?? 0) / all) * 100)} %</b>
          </li>
        ))}
      </ul>
    </>
  );
}

const maxShown = 7;
/** Log messages to omit, because the cluster diagram or another page presents them better. */
const elsewhere: ReadonlySet<string> = new Set(['slow statement', 'members changed']);

function Events({ servers }: Pick<Status, 'servers'>) {
  const { problem, value = [] } = usePolled<LogEntry[]>('/api/log', 3000);
  if (problem) return <p class="quiet">{problem}</p>;
  const events = value.filter(({ message }) => !elsewhere.has(message)).slice(0, maxShown);
  if (events.length === 0) return <p class="quiet">No recent events.</p>;
  return (
    <>
      <ol class="events">
        {events.map(({ at, fields, level, message }) => (
          <li key={`${at}${message}${fields}`} class={level}>
            <time dateTime={new Date(at).toISOString()}>{clock(at)}</time>
            <span>{sentenceOf({ fields, message }, servers)}</span>
          </li>
        ))}
      </ol>
      <a href="#/server">View the full log</a>
    </>
  );
}
