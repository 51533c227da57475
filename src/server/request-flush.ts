import type { ArchiveThread } from '../archive/thread/archive-thread.ts';
import type { Index } from '../base/ids.ts';
import type { Server } from '../protocol/log.ts';
import { askServer } from '../wire/queries/cluster.ts';
import type { Dial } from '../wire/socket.ts';

/** The client may hold a write lock while it waits for the response. */
const forwardTimeoutMs = 1000;

/**
 * Asks the archive's writer to upload the committed log now. Returns the last index that is known
 * to be archived, which is 0 if no writer answers.
 * @param members the servers to which the request may be forwarded
 */
export async function requestFlush(
  archive: ArchiveThread | undefined,
  members: readonly Server[],
  dial: Dial,
): Promise<Index> {
  const own = await archive?.flush();
  const writer = members.find(({ address }) => address === archive?.status.writer);
  if (own !== undefined || writer === undefined) return own ?? (0 as Index);
  const request = { kind: 'flushArchive', format: 0n, filename: '', forwarded: 1n } as const;
  const signal = AbortSignal.timeout(forwardTimeoutMs);
  const response = await askServer(writer.address, request, 'report', signal, dial).catch(() => {});
  return Number(response?.report ?? 0) as Index;
}
