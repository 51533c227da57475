import { hostOf } from '../../../base/address.ts';
import { anySignal } from '../../../base/signals.ts';
import type { Config } from '../../../settings/config.ts';
import type { Identity } from '../../../storage/directory/app-files.ts';
import { isServerError } from '../../../wire/client-error.ts';
import { memberReportVia, membersKnownBy, reportOf } from '../../../wire/queries/cluster.ts';
import { listedServers } from '../../../wire/queries/listed-servers.ts';
import { isListening } from '../../../wire/queries/listening.ts';
import type { Dial } from '../../../wire/socket.ts';
import { askTimeoutMs, type Lookout, lookupTimeoutMs } from './clone-guard.ts';
import type { Sighting } from './clone-verdict.ts';

/** Implements a clone guard's view of the other servers over the network. */
export function lookout(config: Config, { address, id }: Identity, dial: Dial): Lookout {
  const within = (ms: number, stopping?: AbortSignal): AbortSignal =>
    anySignal([AbortSignal.timeout(ms), stopping ?? []].flat());
  async function ask(at: string, signal: AbortSignal): Promise<Sighting | undefined> {
    const report = await reportOf(at, undefined, signal, dial).catch(() => undefined);
    if (report === undefined) {
      const members = await membersKnownBy(at, signal, dial).catch(() => undefined);
      return members !== undefined || signal.aborted ? { isStalled: !members } : undefined;
    }
    const reaches = await memberReportVia(at, id, signal, dial).catch((error) => {
      const hasFailed = isServerError(error, 'memberUnreachable');
      return hasFailed || signal.aborted ? ('nobody' as const) : undefined;
    });
    return { report, reaches };
  }
  return {
    async resolve(at, stopping) {
      const host = hostOf(at);
      if (host)
        await dial.resolver?.resolve(host, within(lookupTimeoutMs, stopping)).catch(() => {});
    },
    listed: async () =>
      (await listedServers({ address, cluster: config.join ?? config.cluster })).entries,
    async look(at, connectTimeoutMs, stopping) {
      const listens = await isListening(at, within(connectTimeoutMs, stopping)).catch(() => false);
      // A member that accepts connections gets more time, because it has to dial too.
      return listens ? ask(at, within(connectTimeoutMs + askTimeoutMs, stopping)) : undefined;
    },
  };
}
