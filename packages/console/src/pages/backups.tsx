import { useEffect, useState } from 'preact/hooks';
import { encryptionStatusText } from '../../../../src/observe/encryption-status.ts';
import { type ArchiveContents, type SnapshotProgress, type Status, sendCommand } from '../api.ts';
import { Conditions } from '../components/conditions.tsx';
import { Figure } from '../components/figure.tsx';
import { Notice } from '../components/notice.tsx';
import { Table } from '../components/table.tsx';
import { bytes, number, time } from '../format.ts';
import { type Live, usePolled } from '../live.ts';
import { problemOf } from '../state.ts';
import type { PageProps } from './page-props.ts';

const pollMs = 500;

/** Shows what the archive can restore, and lets an administrator add a snapshot. */
export function Backups({ live, viewer }: PageProps) {
  const { conditions, status } = live;
  const { again, problem, value } = usePolled<ArchiveContents>('/api/backups', 10_000);
  const { isRunning, progress, start } = useSnapshot(again);
  const { archive } = status;
  if (!archive) {
    return (
      <section class="panel">
        <h1>Backups</h1>
        <p>
          Backups are off. Start every server with <code>--backup-to</code> and a shared directory
          or an S3 bucket, to be able to restore any point in time.
        </p>
      </section>
    );
  }
  const listingProblem = problem ?? value?.problem;
  return (
    <>
      <section class="panel">
        <div class="heading">
          <h1>Backups</h1>
          {viewer.mayChange && (
            <button type="button" disabled={isRunning} onClick={start}>
              Take a snapshot
            </button>
          )}
        </div>
        {progress && <Progress {...progress} />}
        <Conditions conditions={conditions.filter(({ name }) => name.startsWith('archive_'))} />
        <Summary archive={archive} writing={writingOf(live)} sizeBytes={value?.sizeBytes} />
      </section>
      <section class="panel">
        <h2>Restorable ranges</h2>
        {listingProblem ? (
          <Notice tone="bad">The archive cannot be listed: {listingProblem}</Notice>
        ) : (
          <Table
            label="Restorable ranges"
            rows={[...(value?.ranges ?? [])].reverse()}
            keyOf={({ fromMs, timeline }) => `${timeline} ${fromMs}`}
            empty={value ? 'Nothing can be restored yet.' : 'Listing the archive…'}
            columns={[
              { title: 'From (UTC)', cell: ({ fromMs }) => utc(fromMs) },
              { title: 'Until (UTC)', cell: ({ untilMs }) => utc(untilMs) },
              {
                title: 'Snapshots',
                isNumber: true,
                minor: true,
                cell: ({ snapshots }) => number(snapshots),
              },
              { title: 'Timeline', isNumber: true, cell: ({ timeline }) => timeline },
            ]}
          />
        )}
        <p class="quiet">
          Pass any time in these ranges to <code>dqlited restore --at</code>.
        </p>
      </section>
    </>
  );
}

/** Says who is writing the archive. A dead writer keeps its lease until another server takes over. */
function writingOf({ problem, status: { archive, servers } }: Live): string {
  const writer = archive?.writer;
  if (writer === undefined) return 'No server is writing it.';
  if (problem !== undefined) return `Its last known writer was ${writer}.`;
  const member = servers.find(({ address }) => address === writer);
  const trouble = member === undefined ? 'not a member' : problemOf(member);
  return trouble === undefined
    ? `${writer} is writing it.`
    : `Its last writer was ${writer} (${trouble}).`;
}

function Summary({
  archive,
  sizeBytes,
  writing,
}: {
  archive: NonNullable<Status['archive']>;
  sizeBytes: number | undefined;
  writing: string;
}) {
  const { ageMs, damagedAgeMs, to, unreadable, verifiedAgeMs } = archive;
  return (
    <>
      <p>
        The archive is in <code>{to}</code>. {writing}
        {damagedAgeMs !== undefined && ` Damage was last found ${time(damagedAgeMs)} ago.`}
        {unreadable !== undefined && ` Older objects that cannot be read: ${unreadable.count}.`}
      </p>
      {archive.encryption && <p>Encryption: {encryptionStatusText(archive.encryption)}.</p>}
      <dl class="figures">
        <Figure name="Lag" value={time(ageMs)} />
        <Figure
          name="Last verified"
          value={verifiedAgeMs === undefined ? 'not yet' : `${time(verifiedAgeMs)} ago`}
        />
        <Figure name="Size" value={sizeBytes === undefined ? '–' : bytes(sizeBytes)} />
      </dl>
    </>
  );
}

function Progress({ doneBytes = 0, problem, state, totalBytes }: SnapshotProgress) {
  if (state === 'done' && problem) {
    return <Notice tone="warn">The snapshot was uploaded, but {problem}</Notice>;
  }
  if (state === 'done') return <Notice tone="good">The snapshot is in the archive.</Notice>;
  if (state === 'refused') return <Notice tone="bad">The snapshot failed: {problem}</Notice>;
  if (problem) return <Notice tone="warn">Waiting: {problem}</Notice>;
  const amount = totalBytes === undefined ? '' : ` ${bytes(doneBytes)} of ${bytes(totalBytes)}`;
  return <p role="status">Uploading a snapshot…{amount}</p>;
}

/** Requests a snapshot when `start` is called, and polls until it is done or the page is left. */
function useSnapshot(onDone: () => void) {
  const [id, setId] = useState<string>();
  const [progress, setProgress] = useState<SnapshotProgress>();
  useEffect(() => {
    if (id === undefined) return;
    let isOver = false;
    const poll = async (): Promise<void> => {
      const response = await sendCommand<SnapshotProgress>(
        'PUT',
        `/api/backups/snapshots/${id}`,
      ).catch(({ message }: Error): SnapshotProgress => ({ state: 'refused', problem: message }));
      if (isOver) return;
      setProgress(response);
      if (response.state === 'done') onDone();
      if (response.state === 'done' || response.state === 'refused') setId(undefined);
      else setTimeout(poll, pollMs);
    };
    void poll();
    return () => {
      isOver = true;
    };
  }, [id]);
  const start = (): void => setId(crypto.getRandomValues(new Uint32Array(3)).join('-'));
  return { isRunning: id !== undefined, progress, start };
}

/** Formats a time so that it can be passed to `dqlited restore --at`. */
function utc(timeMs: number): string {
  return new Date(timeMs).toISOString().replace('T', ' ');
}
