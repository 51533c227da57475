import {
  lookUpFormat,
  type Sighting,
  type SnapshotProgress,
  type SnapshotRequest,
} from '../protocol/backup.ts';
import type { Connection } from '../wire/connection.ts';
import { askServer, isUnknownRequest } from '../wire/queries/cluster.ts';
import type { Dial } from '../wire/socket.ts';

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
      problem: `${address} runs C dqlite, which cannot take a snapshot on request`,
    };
  }
}

/** Asks a member whether its storage has a snapshot. See `SnapshotProgress.snapshot`. */
export async function lookUpSnapshot(
  address: string,
  id: string,
  signal: AbortSignal,
  dial: Dial,
): Promise<Sighting> {
  const request = {
    kind: 'backupSnapshot',
    format: lookUpFormat,
    id,
    acknowledges: 0n,
    forwarded: 1n,
  } as const;
  try {
    const { report } = await askServer(address, request, 'report', signal, dial);
    return (JSON.parse(report) as SnapshotProgress).sighting ?? 'unknown';
  } catch (error) {
    // C dqlite has no archive.
    return isUnknownRequest(error) ? 'no archive' : 'unknown';
  }
}
