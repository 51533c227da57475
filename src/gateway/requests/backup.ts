import { DqliteError } from '../../base/errors.ts';
import { maxSnapshotIdLength } from '../../protocol/backup.ts';
import { lineageOfCluster } from '../../protocol/cluster-lineage.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { waitForPromise } from '../waiting/waits.ts';

/** Starts or polls a request for a snapshot in the archive. */
export function* backupSnapshot(session: Session, request: RequestOf<'backupSnapshot'>): Steps {
  if (request.format !== 0n) throw DqliteError.of('badFormatVersion');
  let report = '';
  const response = session.shared.cluster
    .backupSnapshot({
      id: request.id.slice(0, maxSnapshotIdLength),
      acknowledges: request.acknowledges !== 0n,
      isForwarded: request.forwarded !== 0n,
    })
    .then((progress) => {
      report = JSON.stringify(progress);
    });
  yield* session.task.pause((task) => waitForPromise(response, task), undefined);
  session.reply({ kind: 'report', format: 1n, report });
}

/** Receives a heartbeat from the server that writes the archive. */
export function* archiveHeartbeat(session: Session, request: RequestOf<'archiveHeartbeat'>): Steps {
  if (request.format !== 0n) throw DqliteError.of('badFormatVersion');
  let report = '';
  const response = session.shared.cluster.archiveHeartbeat(request.heartbeat).then((accepted) => {
    report = JSON.stringify({ accepted });
  });
  yield* session.task.pause((task) => waitForPromise(response, task), undefined);
  session.reply({ kind: 'report', format: 1n, report });
}

/** Names the cluster's archive, so that a command can tell it from that of another cluster. */
export function* archiveName(session: Session, { format }: RequestOf<'archiveName'>): Steps {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  let report = '';
  const response = session.shared.cluster.report(undefined).then(({ founding }) => {
    report = JSON.stringify(lineageOfCluster(founding));
  });
  yield* session.task.pause((task) => waitForPromise(response, task), undefined);
  session.reply({ kind: 'report', format: 1n, report });
}

/** Has the log archived ahead of schedule, so that an undo need not hold the write lock until then. */
export function* flushArchive(session: Session, request: RequestOf<'flushArchive'>): Steps {
  if (request.format !== 0n) throw DqliteError.of('badFormatVersion');
  const { rights } = session.identity;
  let report = '';
  // Each upload has a price, which a client that only reads must not be able to run up.
  if (rights === undefined || rights.speaksRaft || rights.rightTo(request.filename) === 'write') {
    const response = session.shared.cluster.flushArchive(request.forwarded !== 0n).then((index) => {
      report = String(index ?? '');
    });
    yield* session.task.pause((task) => waitForPromise(response, task), undefined);
  }
  session.reply({ kind: 'report', format: 1n, report });
}
