import { reportOf } from '../admin/cluster.ts';
import {
  ClusterSearch,
  type ClusterSearchDependencies,
} from '../cluster/forming/cluster-search.ts';
import { joinCluster } from '../cluster/members/join.ts';
import type { PlaceInCluster } from '../cluster/members/place-in-cluster.ts';
import type { RaftThread } from '../cluster/raft-thread/raft-thread.ts';
import { archiveNameOf, type Founding, type Report } from '../protocol/report.ts';
import { asideFolders } from '../storage/directory/set-aside.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import type { Replication } from './replication.ts';
import type { Resources } from './resources.ts';

/** How long the other servers may take to tell the name of their cluster. */
const NAME_TIMEOUT_MS = 2000;

interface ClusterEntryDependencies extends ClusterSearchDependencies {
  readonly raft: RaftThread;
  readonly place: PlaceInCluster;
}

/** Brings this server into its cluster, and tells other servers to which cluster it belongs. */
export class ClusterEntry {
  /** Resolves when Raft has loaded its log. As long as this server searches for its cluster, there is nothing to load. */
  loaded: Promise<void> = Promise.resolve();
  readonly #deps: ClusterEntryDependencies;
  /** Undefined when this server has a cluster. */
  #search: ClusterSearch | undefined;
  #founding: Founding | undefined;
  /** Why the leader does not accept this server. */
  #refusal: string | undefined;

  /** Starts Raft, unless this server has to find its cluster first: see `enter`. Wait for `loaded` afterwards. */
  static async prepare(
    { config, logger, onWaiting, version }: DaemonDependencies,
    { dial, directory, disk: { disk }, identity }: Resources,
    { place, raft }: Replication,
  ): Promise<ClusterEntry> {
    const deps = {
      config,
      version,
      identity,
      directory,
      disk,
      dial,
      raft,
      place,
      logger,
      onWaiting,
    };
    const entry = new ClusterEntry(deps, await ClusterSearch.of(deps));
    if (entry.#search === undefined) await entry.#begin();
    return entry;
  }

  private constructor(deps: ClusterEntryDependencies, search: ClusterSearch | undefined) {
    this.#deps = deps;
    this.#search = search;
  }

  /** Why this server waits for its cluster. Undefined when it has one. */
  get waitsBecause(): string | undefined {
    return this.#search?.because ?? this.#refusal;
  }

  /** The folder in which the cluster keeps its archive. */
  get archiveName(): string {
    return archiveNameOf(this.#founding);
  }

  /** The report that other servers get about this one. */
  async report(proposal: Founding | undefined): Promise<Report> {
    if (this.#search !== undefined) return this.#search.report(proposal);
    const { config, directory, identity, raft, version } = this.#deps;
    const { id, address } = identity;
    const founding = this.#founding;
    const { configuration, leader, state } = raft.consensus.latest;
    const node = await raft.status().catch(() => undefined);
    // Followers do not talk to each other. So only a failed attempt to connect says that a member cannot be reached.
    const failed = node?.peers.filter(({ outbound }) => outbound === 'waiting') ?? [];
    // A new member may have the address of a former one, whose link is still there.
    const members = configuration.servers.filter((one) =>
      failed.some(({ id: to }) => to === one.id),
    );
    const log = state === 'follower' && leader !== undefined ? node?.raft : undefined;
    const lag = log && log.clusterCommit - log.commitIndex;
    const hasSetAside = (await asideFolders(directory.path)).length > 0;
    const member = { state, lag, unreachable: members.map((one) => one.address), hasSetAside };
    const cluster = founding?.cluster;
    const isWitness = config.witness;
    return { version, id, address, isWitness, state: 'member', cluster, founding, leader, member };
  }

  /**
   * Resolves when this server is in a cluster. With --cluster it finds or founds one. With --join it adds itself to one. Without
   * them an operator has to add the server. This server must answer others meanwhile.
   */
  async enter(signal: AbortSignal): Promise<void> {
    const { config, dial, directory, identity, logger, place, raft } = this.#deps;
    if (this.#search !== undefined) {
      await this.#search.run(signal);
      await this.#begin();
      await this.loaded;
      this.#search = undefined;
    }
    const servers = config.join ?? config.cluster?.filter((one) => one !== identity.address);
    if (servers !== undefined && (await directory.joining())) {
      const refused = (because: string): void => {
        this.#refusal = because;
      };
      const { consensus } = raft;
      await joinCluster({ identity, servers, dial, consensus, place, logger, refused }, signal);
      this.#refusal = undefined;
      // `PlaceInCluster` also removes the mark, but only when the log names this server. A spare gets no log.
      if (signal.aborted) return;
      await directory.markJoining(false);
      if (this.#founding === undefined) await this.#learnName(servers);
    }
    if (this.#founding === undefined) void this.#learnNameFromLeader(signal);
  }

  /** A server that an operator has added has asked nobody for the name yet. */
  async #learnNameFromLeader(signal: AbortSignal): Promise<void> {
    const { identity, logger, place, raft } = this.#deps;
    await place.until(({ leader }) => leader !== undefined && leader.id !== identity.id);
    const { leader } = raft.consensus.latest;
    if (leader === undefined || signal.aborted) return;
    await this.#learnName([leader.address]).catch((error: unknown) => {
      logger.warn({ err: error }, 'cannot write the name of the cluster');
    });
  }

  async #begin(): Promise<void> {
    const { directory, raft } = this.#deps;
    this.#founding = await directory.founding();
    if (this.#founding !== undefined) raft.useCluster(this.#founding.cluster);
    this.loaded = raft.begin();
    // The caller that waits for `loaded` gets the error.
    this.loaded.catch(() => {});
  }

  /** Asks servers of its cluster for the name of the cluster. C servers and older versions have none. */
  async #learnName(servers: readonly string[]): Promise<void> {
    const { dial, directory, raft } = this.#deps;
    const signal = AbortSignal.timeout(NAME_TIMEOUT_MS);
    const reports = await Promise.allSettled(
      servers.map((address) => reportOf(address, undefined, signal, dial)),
    );
    for (const report of reports) {
      if (report.status === 'rejected') continue;
      const { cluster, founding } = report.value;
      if (cluster === undefined) continue;
      const archive = founding?.archive;
      this.#founding = { cluster, founders: [], ...(archive && { archive }) };
      await directory.writeFounding(this.#founding);
      raft.useCluster(cluster);
      return;
    }
  }
}
