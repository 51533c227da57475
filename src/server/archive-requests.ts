import { DqliteError } from '../base/errors.ts';
import type { Handlers } from '../gateway/requests/handlers.ts';
import type { Session } from '../gateway/sessions/session.ts';
import type { Steps } from '../gateway/waiting/task.ts';
import { waitForPromise } from '../gateway/waiting/waits.ts';
import {
  lookUpFormat,
  maxSnapshotIdLength,
  type SnapshotProgress,
  type SnapshotRequest,
} from '../protocol/backup.ts';
import { lineageOfCluster } from '../protocol/cluster-lineage.ts';

/** The archive, as far as clients and other servers can make requests of it. */
export interface ArchiveService {
  /** Passes a request for a snapshot to the server that writes the archive. */
  backupSnapshot(request: SnapshotRequest): Promise<SnapshotProgress>;
  /** Has the log archived now. Resolves to the last archived index, or undefined without an archive. */
  flushArchive(isForwarded: boolean): Promise<number | undefined>;
  /** Receives a heartbeat from the archive's writer. Resolves to true if this server accepts it. */
  archiveHeartbeat(heartbeat: string): Promise<boolean>;
}

/** Creates the handlers for the requests that concern the archive. */
export function archiveHandlers(
  archive: ArchiveService,
): Handlers<keyof ArchiveService | 'archiveName'> {
  return {
    backupSnapshot: reporting(
      async (_, request) =>
        JSON.stringify(
          await archive.backupSnapshot({
            id: request.id.slice(0, maxSnapshotIdLength),
            acknowledges: request.acknowledges !== 0n,
            isForwarded: request.forwarded !== 0n,
            isLookUp: request.format === lookUpFormat,
          }),
        ),
      lookUpFormat,
    ),
    archiveHeartbeat: reporting(async (_, { heartbeat }) =>
      JSON.stringify({ accepted: await archive.archiveHeartbeat(heartbeat) }),
    ),
    // The name lets a command tell this cluster's archive from that of another.
    archiveName: reporting(async ({ shared }) =>
      JSON.stringify(lineageOfCluster((await shared.cluster.report(undefined)).founding)),
    ),
    // An undo would otherwise hold the write lock until the next scheduled upload.
    flushArchive: reporting(async ({ identity: { rights } }, { filename, forwarded }) => {
      // Each upload has a price, which a client that only reads must not be able to run up.
      const mayFlush =
        rights === undefined || rights.speaksRaft || rights.rightTo(filename) === 'write';
      return mayFlush ? String((await archive.flushArchive(forwarded !== 0n)) ?? '') : '';
    }),
  };
}

/** Wraps a function that computes the text of a `report` response as a request handler. */
function reporting<Request extends { readonly format: bigint }>(
  textOf: (session: Session, request: Request) => Promise<string>,
  maxFormat = 0n,
): (session: Session, request: Request) => Steps {
  return function* (session, request) {
    if (request.format > maxFormat) throw DqliteError.of('badFormatVersion');
    let report = '';
    const response = textOf(session, request).then((text) => {
      report = text;
    });
    yield* session.task.pause((task) => waitForPromise(response, task), undefined);
    session.reply({ kind: 'report', format: 1n, report });
  };
}
