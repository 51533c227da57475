import { hostOf } from '../../base/address.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Founding, Report } from '../../protocol/report.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import type { Config } from '../../settings/config.ts';
import type { Identity } from '../../storage/directory/app-files.ts';
import { bootstrap, isFresh, newClusterName } from '../../storage/directory/bootstrap.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';
import { clearUnadmitted } from '../../storage/directory/unadmitted.ts';
import type { Disk } from '../../storage/disk/disk.ts';
import { ClientError } from '../../wire/client-error.ts';
import { isUnknownRequest, leaderKnownBy, reportOf } from '../../wire/queries/cluster.ts';
import { isOneName, type Sighting, sightingsBehind } from '../../wire/queries/listed-servers.ts';
import type { Dial } from '../../wire/socket.ts';
import { Formation } from './formation.ts';
import type { FoundingRules } from './next-step.ts';

/** The timeout for a query to another server. */
const askTimeoutMs = 2000;

export interface ClusterSearchDependencies {
  readonly config: Config;
  readonly version: string;
  readonly identity: Identity;
  readonly directory: DataDirectory;
  readonly disk: Disk;
  /** Connects to the other servers. */
  readonly dial: Dial;
  readonly logger: Logger;
  /** Called when this server starts waiting for others, and whenever the reason changes. */
  readonly onWaiting: ((because: string) => void) | undefined;
}

/**
 * Discovers or bootstraps the cluster for a server that was started with --cluster and has no data.
 * Raft does not start until this has finished.
 */
export class ClusterSearch {
  readonly #deps: ClusterSearchDependencies;
  readonly #formation: Formation;

  /**
   * Returns undefined if no search is needed, because the server has data, has already joined a
   * cluster, or was started without --cluster.
   */
  static async of(deps: ClusterSearchDependencies): Promise<ClusterSearch | undefined> {
    const { config, directory, disk } = deps;
    if (config.cluster === undefined || !(await isFresh(disk, directory.path))) return undefined;
    const atLeast = isOneName(config) ? config.voters : config.cluster.length;
    return (await directory.joining()) ? new ClusterSearch(deps, atLeast) : undefined;
  }

  private constructor(deps: ClusterSearchDependencies, atLeast: number) {
    const { config, dial, identity, logger, version } = deps;
    const { cluster = [], newCluster, standbys, voters, witness } = config;
    const rules: FoundingRules = { atLeast, standbys, voters };
    this.#deps = deps;
    this.#formation = new Formation({
      self: { ...identity, version, list: [...cluster].sort(), newCluster, isWitness: witness },
      rules,
      entries: cluster,
      behind: (entry) => behind(dial, entry, !isOneName(config) && cluster.length >= config.voters),
      ask: (address, proposal) => ask(dial, address, proposal),
      newName: newClusterName,
      clock: nodeClock,
      waiting: (because) => {
        logger.info({ because }, 'this server is waiting for its cluster');
        deps.onWaiting?.(because);
      },
    });
  }

  /** Why this server is still waiting. Initially empty. */
  get because(): string {
    return this.#formation.because;
  }

  /** Responds to another server's query while this one has no cluster yet. */
  report(proposal: Founding | undefined): Report {
    return this.#formation.respond(proposal);
  }

  /** Resolves once the data directory belongs to a cluster. Rejects if `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { directory, disk, identity, logger } = this.#deps;
    const way = await this.#formation.run(signal);
    if (way.kind === 'join') {
      const { archive, cluster } = way;
      if (cluster === undefined) return;
      await directory.writeFounding({ cluster, founders: [], ...(archive && { archive }) });
      return;
    }
    const { founding } = way;
    const { cluster, founders } = founding;
    // Write the log last, because having a log is what makes this server a member. If the server
    // crashes before then, it restarts as an empty server that belongs to no cluster.
    await directory.writeFounding(founding);
    await directory.writeCluster(founders);
    await clearUnadmitted(disk, directory.path);
    await bootstrap(disk, directory.path, { servers: founders });
    await directory.markJoining(false);
    logger.info({ cluster, id: identity.id, founders }, 'founded a cluster');
  }
}

/**
 * Queries the servers behind a name. Until the name resolves, it counts as one silent server.
 * @param mayBeAlias whether the list has an entry for each voter. If so, a name that leads to one
 * server is an alias of that server, and its dead addresses do not hold up the founding
 */
async function behind(
  dial: Dial,
  entry: string,
  mayBeAlias: boolean,
): Promise<Sighting[] | undefined> {
  const host = hostOf(entry);
  const signal = AbortSignal.timeout(askTimeoutMs);
  try {
    if (host !== undefined) await dial.resolver?.resolve(host, signal);
  } catch {
    return [{ entry: `${entry} (the name does not resolve yet)`, report: undefined }];
  }
  const all = await sightingsBehind(
    entry,
    (pinned) => ask(dial, pinned, undefined),
    dial.resolver,
    signal,
  );
  const found = all?.filter(({ report }) => report !== undefined);
  return mayBeAlias && found?.length === 1 ? found : all;
}

/**
 * Queries another server for its identity and cluster state. Servers that run C dqlite or an older
 * dqlited release do not support this request, so a report is synthesized for them.
 */
async function ask(
  dial: Dial,
  address: string,
  proposal: Founding | undefined,
): Promise<Report | undefined> {
  const signal = AbortSignal.timeout(askTimeoutMs);
  try {
    return await reportOf(address, proposal, signal, dial);
  } catch (error) {
    if (!isUnknownRequest(error)) return undefined;
  }
  try {
    const leader = await leaderKnownBy(address, signal, dial);
    const named = leader && { id: leader.id as ServerId, address: leader.address };
    return { version: '', id: 0n as ServerId, address, state: 'member', leader: named };
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return undefined;
  }
}
