import type { Archive } from '../archive/format/archive.ts';
import { type Holder, holderOf } from '../archive/format/holder.ts';
import { askServer } from '../wire/queries/cluster.ts';
import type { ServersOptions } from './shared-options.ts';

export type NotifyOptions = Partial<ServersOptions> & Pick<ServersOptions, 'timeout'>;

/**
 * Makes the archive's writer look for new erasures, which it seldom does by itself if requests cost
 * money. Returns why that has failed, if it has.
 */
export async function notifyWriter(
  archive: Archive,
  options: NotifyOptions,
): Promise<string | undefined> {
  const holder = archive.store.isFree ? undefined : await holderOf(archive);
  if (holder === undefined || holder.released) return undefined;
  return flushWriter(holder, options);
}

/** Makes the writer archive the log now, and look for erasures. Returns why that has failed, if it has. */
export function flushWriter(
  holder: Holder,
  { dial, servers, timeout }: NotifyOptions,
): Promise<string | undefined> {
  const request = { kind: 'flushArchive', format: 0n, filename: '', forwarded: 0n } as const;
  const ask = async (address: string): Promise<void> => {
    const signal = AbortSignal.timeout(timeout);
    const { report } = await askServer(address, request, 'report', signal, dial);
    if (Number(report) === 0) throw new Error(`${address} has not passed the request on`);
  };
  // Without --servers, `dial` is undefined, so an address from the archive gets no credentials.
  return Promise.any((servers ?? [holder.address]).map(ask)).then(
    () => undefined,
    ({ errors }: AggregateError) => (errors[0] as Error).message,
  );
}
