import { DqliteError } from '../../base/errors.ts';
import { maxSnapshotIdLength } from '../../protocol/backup.ts';
import { archiveNameOf } from '../../protocol/report.ts';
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
    report = archiveNameOf(founding);
  });
  yield* session.task.pause((task) => waitForPromise(response, task), undefined);
  session.reply({ kind: 'report', format: 1n, report });
}
