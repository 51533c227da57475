import type { Connection, Dial } from '../../packages/client/src/internal.ts';
import type { SnapshotProgress, SnapshotRequest } from '../protocol/backup.ts';
import { askServer, isUnknownRequest } from './cluster.ts';

/** Asks a server to have a snapshot uploaded to the archive, or how far that has come. */
export async function pollSnapshot(
  server: string | Connection,
  { acknowledges, id, isForwarded = false }: SnapshotRequest,
  signal: AbortSignal,
  dial: Dial,
): Promise<SnapshotProgress> {
  const request = {
    kind: 'backupSnapshot',
    format: 0n,
    id,
    acknowledges: BigInt(acknowledges),
    forwarded: BigInt(isForwarded),
  } as const;
  try {
    const { report } = await (typeof server === 'string'
      ? askServer(server, request, 'report', signal, dial)
      : server.ask(request, 'report', signal));
    return JSON.parse(report);
  } catch (error) {
    if (!isUnknownRequest(error)) throw error;
    const address = typeof server === 'string' ? server : server.address;
    return {
      state: 'refused',
      problem: `${address} cannot take a snapshot on request: upgrade it to dqlited 0.4.0 or later`,
    };
  }
}
