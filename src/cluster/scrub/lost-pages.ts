import type { Dial } from '../../../packages/client/src/socket.ts';
import { pageOf } from '../../admin/cluster.ts';
import type { ServerId } from '../../base/ids.ts';
import { anySignal } from '../../base/signals.ts';
import type { Server } from '../../protocol/log.ts';
import { crc } from '../../storage/disk/crc.ts';
import type { StoredPage } from '../../storage/scrub/damage.ts';

/** How long another server may take to send a page. */
const answerMs = 1000;

/** Who is asked for lost pages, and how. */
export interface LostPagesDependencies {
  readonly self: ServerId;
  readonly members: () => readonly Server[];
  /** Connects to other servers. */
  readonly dial: Dial;
}

/**
 * Asks all other members at once for a page that the disk of this server has lost. The checksum tells whether they have the right one,
 * whatever they have applied of the log. Resolves within a second. Undefined: nobody has it.
 */
export async function findPage(
  { dial, members, self }: LostPagesDependencies,
  page: StoredPage,
): Promise<Uint8Array | undefined> {
  const found = new AbortController();
  const signal = anySignal([found.signal, AbortSignal.timeout(answerMs)]);
  const answers = members()
    .filter(({ id, role }) => id !== self && role !== 'spare')
    .map(async ({ address }) => {
      const content = await pageOf(address, page, signal, dial);
      if (content === undefined || crc(content) !== page.checksum) throw new Error('another page');
      return content;
    });
  const content = await Promise.any(answers).catch(() => undefined);
  found.abort();
  return content;
}
