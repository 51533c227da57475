import type { ServerId } from '../../base/ids.ts';
import { anySignal } from '../../base/signals.ts';
import type { Server } from '../../protocol/log.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import { crc } from '../../storage/disk/crc.ts';
import type { StoredPage } from '../../storage/scrub/damage.ts';
import { LostPageError } from '../../vfs/backing/page-source.ts';
import { pageOf } from '../../wire/queries/cluster.ts';
import type { Dial } from '../../wire/socket.ts';

/** The timeout for fetching a page from another server. */
const responseTimeoutMs = 1000;

export interface LostPagesDependencies {
  readonly self: ServerId;
  readonly members: () => readonly Server[];
  /** Connects to other servers. */
  readonly dial: Dial;
}

/**
 * Recovers a page that is unreadable on the local disk by requesting it from all other members in
 * parallel. The page's checksum identifies the right version, regardless of how much of the log
 * each member has applied. Resolves within a second, to undefined if no member has the page.
 */
export async function findPage(
  { dial, members, self }: LostPagesDependencies,
  page: StoredPage,
): Promise<Uint8Array | undefined> {
  const found = new AbortController();
  const signal = anySignal([found.signal, AbortSignal.timeout(responseTimeoutMs)]);
  const responses = members()
    .filter(({ id, role }) => id !== self && role !== 'spare')
    .map(async ({ address }) => {
      const content = await pageOf(address, page, signal, dial);
      if (content === undefined || crc(content) !== page.checksum) throw new Error('another page');
      return content;
    });
  const content = await Promise.any(responses).catch(() => undefined);
  found.abort();
  return content;
}

/**
 * Returns a page from this server's memory, or undefined if it has changed since. If it is neither
 * in memory nor changed, reading it reports the loss, as a request would.
 */
export function ownPage(machine: SqlStateMachine, page: StoredPage): Uint8Array | undefined {
  const database = machine.replicas.get(page.database)?.database;
  try {
    const content = database?.page(page.number, database.committed);
    return content && crc(content) === page.checksum ? new Uint8Array(content) : undefined;
  } catch (error) {
    if (error instanceof LostPageError) return undefined;
    throw error;
  }
}
