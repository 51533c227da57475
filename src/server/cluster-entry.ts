import { randomUUID } from 'node:crypto';
import { networkInterfaces } from 'node:os';
import type { Place } from '../cluster/consensus/raft-node.ts';
import {
  ClusterSearch,
  type ClusterSearchDependencies,
} from '../cluster/forming/cluster-search.ts';
import { wasMember } from '../cluster/members/identity/identity.ts';
import { keepAddressCurrent } from '../cluster/members/joining/address-correction.ts';
import { CloneGuard } from '../cluster/members/joining/clone-guard.ts';
import { joinCluster, leaderRequests } from '../cluster/members/joining/join.ts';
import { lookout } from '../cluster/members/joining/lookout.ts';
import { silentMembers } from '../cluster/members/view/follower-monitor.ts';
import type { RaftStateTracker } from '../cluster/members/view/raft-state-tracker.ts';
import type { RaftThread } from '../cluster/raft-thread/raft-thread.ts';
import { archiveNameOf, type Founding, type Report } from '../protocol/report.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { markClone, readOriginal } from '../storage/directory/clone-marker.ts';
import { asideDirectories } from '../storage/directory/set-aside.ts';
import { reportOf } from '../wire/queries/cluster.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { movesFreely } from './manual-moves.ts';
import type { Replication } from './replication.ts';
import type { Resources } from './resources.ts';

/** The timeout for asking other servers for the name of their cluster. */
const nameTimeoutMs = 2000;

interface ClusterEntryDependencies extends ClusterSearchDependencies {
  readonly raft: RaftThread;
  readonly raftState: RaftStateTracker;
  readonly machine: Replication['machine'];
  readonly fatal: DaemonDependencies['fatal'];
  readonly movesFreely: boolean;
}

/** Creates or joins this server's cluster, and reports its membership to other servers. */
export class ClusterEntry {
  /**
   * Resolves when Raft has loaded its log, and has started unless this server must wait. A server
   * that is still searching for its cluster has no log to load.
   */
  loaded: Promise<void> = Promise.resolve();
  readonly #deps: ClusterEntryDependencies;
  readonly #guard: CloneGuard;
  /** Undefined once this server has a cluster. */
  #search: ClusterSearch | undefined;
  #founding: Founding | undefined;
  /** The leader's reason for refusing to add this server. */
  #refusal: string | undefined;
  #wasMember = false;

  /**
   * Starts Raft, unless this server must find its cluster first (see `enter`). Await `loaded`
   * afterwards.
   */
  static async prepare(
    { config, fatal, logger, onWaiting, version }: DaemonDependencies,
    { dial, directory, disk: { disk }, identity }: Resources,
    { machine, raftState, raft }: Replication,
  ): Promise<ClusterEntry> {
    const deps = {
      config,
      version,
      identity,
      directory,
      disk,
      dial,
      raft,
      raftState,
      machine,
      logger,
      onWaiting,
      fatal,
      movesFreely: (await directory.joining()) && (await movesFreely(config, directory, disk)),
    };
    const entry = new ClusterEntry(deps, await ClusterSearch.of(deps));
    entry.#wasMember = await wasMember(directory, disk);
    if (entry.#search === undefined) {
      entry.loaded = raft.load(entry.#place()).then(() => entry.#beginUnlessClone());
      // Avoid an unhandled rejection. The error is reported to whichever caller awaits `loaded`.
      entry.loaded.catch(() => {});
    }
    return entry;
  }

  private constructor(deps: ClusterEntryDependencies, search: ClusterSearch | undefined) {
    this.#deps = deps;
    const { config, dial, directory, identity } = deps;
    this.#guard = new CloneGuard({
      ...deps,
      run: randomUUID(),
      listensElsewhere: config.listen !== undefined,
      marker: {
        read: () => readOriginal(directory.path),
        write: (original) => markClone(directory.path, original),
      },
      lookout: lookout(config, identity, dial),
      clock: nodeClock,
    });
    this.#search = search;
  }

  /** Why this server is still waiting for its cluster, or undefined if it is not waiting. */
  get waitsBecause(): string | undefined {
    return this.#guard.because ?? this.#search?.because ?? this.#refusal;
  }

  /** Whether this server is a clone, and what to do about that. */
  get clone(): Pick<CloneGuard, 'advice' | 'state'> {
    return this.#guard;
  }

  /** The name of the directory in which the cluster keeps its archive. */
  get archiveName(): string {
    return archiveNameOf(this.#founding);
  }

  /** Undefined if the cluster has no name, or this server has not learned it yet. */
  get clusterName(): string | undefined {
    return this.#founding?.cluster;
  }

  /** Builds the report that this server gives to other servers about itself. */
  async report(proposal: Founding | undefined): Promise<Report> {
    if (this.#search !== undefined) return this.#search.report(proposal);
    const { config, directory, identity, raft, version } = this.#deps;
    const { id, address } = identity;
    const founding = this.#founding;
    const { awaitsAdmission, configuration, isOutdated, leader, state } = raft.consensus.latest;
    const node = await raft.status().catch(() => undefined);
    // Followers don't normally connect to each other, so the absence of a connection means nothing.
    // Report a member as unreachable only if an attempt to connect to it has failed.
    // Match by id rather than address, because a new member may reuse the address of a removed
    // member whose connection is still being tracked.
    const failures = Object.fromEntries(
      configuration.servers.flatMap((one) => {
        const failure = node?.peers.find(({ id: to }) => to === one.id)?.failure;
        return failure === undefined ? [] : [[one.address, failure]];
      }),
    );
    const log = state === 'follower' && leader !== undefined ? node?.raft : undefined;
    const lag = log && log.clusterCommit - log.commitIndex;
    const hasSetAside = (await asideDirectories(directory.path)).some(
      ({ isDamaged }) => !isDamaged,
    );
    const member = {
      state,
      lag,
      unreachable: Object.keys(failures),
      failures,
      silent: node?.raft && silentMembers(node.raft, nodeClock.now()).map(String),
      hasSetAside,
      awaitsAdmission,
      isOutdated,
      log: node?.raft && {
        directory: directory.path,
        lastIndex: node.raft.lastIndex,
        lastTerm: node.raft.lastTerm,
      },
      refusedMove: node?.refusedMove,
      appendMs: node?.typicalAppendMs,
      deltas: {
        isOn: config.pageDeltas === 'on',
        snapshotIndex: node?.raft?.snapshotIndex ?? 0,
        mismatchIndex: this.#deps.machine.mismatchIndex ?? 0,
      },
    };
    const cluster = founding?.cluster;
    const isWitness = config.witness;
    const self = {
      version,
      id,
      address,
      isWitness,
      wasMember: this.#wasMember,
      ...this.#guard.report,
      ...node?.rules,
    };
    return { ...self, state: 'member', cluster, founding, leader, member };
  }

  /**
   * Resolves once this server belongs to a cluster. With --cluster, it finds the cluster or
   * bootstraps a new one. With --join, it adds itself to an existing cluster. With neither flag, an
   * operator has to add it. The server must already be responding to its peers when this is called.
   */
  async enter(signal: AbortSignal): Promise<void> {
    const { dial, directory, identity, logger, raftState, raft } = this.#deps;
    if (this.#search !== undefined) {
      await this.#search.run(signal);
      await raft.load(this.#place());
      await this.#useFounding();
      await raft.begin();
      this.#search = undefined;
    } else if (this.#guard.because !== undefined) {
      await this.#guard.untilCleared(signal);
      await raft.begin();
    }
    this.#guard.watch(signal).catch(this.#deps.fatal);
    const servers = await this.#serversToJoin();
    if (servers !== undefined && (await directory.joining())) {
      const refused = (because: string): void => {
        this.#refusal = because;
      };
      const { consensus } = raft;
      const deps = { identity, servers, dial, consensus, raftState, logger, refused };
      await joinCluster({ ...deps, wasMember: this.#wasMember }, signal);
      this.#refusal = undefined;
      // This server has been added, so remove the `joining` marker from its data directory.
      // Normally `RaftStateTracker` removes it once the local log lists this server as a member, but
      // that never happens on a spare, because spares don't receive the log.
      if (signal.aborted) return;
      await directory.markJoining(false);
      if (this.#founding === undefined) await this.#learnName(servers);
    }
    if (this.#founding === undefined) void this.#learnNameFromLeader(signal);
    else this.#keepAddressCurrent(this.#founding.cluster, signal).catch(this.#deps.fatal);
  }

  /** Returns whom to ask for a place in the cluster, or undefined if that is up to an operator. */
  async #serversToJoin(): Promise<readonly string[] | undefined> {
    const { config, identity, raft, raftState } = this.#deps;
    await raftState.until(() => true);
    const { servers } = raft.consensus.latest.configuration;
    if (servers.length === 1 && servers[0]?.id === identity.id) return [];
    const others = config.join ?? config.cluster?.filter((one) => one !== identity.address);
    // A moved server that lists only itself learns of the leader once the other members find it.
    return others?.length === 0 ? [identity.address] : others;
  }

  #keepAddressCurrent(cluster: string, signal: AbortSignal): Promise<void> {
    // From here on, a request to the leader may move this server, but never add it.
    this.#wasMember = true;
    const { config, dial, identity, raft } = this.#deps;
    const deps = {
      ...this.#deps,
      cluster,
      guard: this.#guard,
      lookout: lookout(config, identity, dial),
      ...leaderRequests({ consensus: raft.consensus, dial, identity }, signal),
      clock: nodeClock,
    };
    return keepAddressCurrent(deps, signal);
  }

  /**
   * Asks the leader for the cluster's name. A server that was added by an operator has not learned
   * it yet.
   */
  async #learnNameFromLeader(signal: AbortSignal): Promise<void> {
    const { identity, logger, raftState, raft } = this.#deps;
    await raftState.until(({ leader }) => leader !== undefined && leader.id !== identity.id);
    const { leader } = raft.consensus.latest;
    if (leader === undefined || signal.aborted) return;
    await this.#learnName([leader.address]).catch((error: unknown) => {
      logger.warn({ err: error }, 'cannot write the name of the cluster');
    });
  }

  async #beginUnlessClone(): Promise<void> {
    await this.#useFounding();
    await this.#guard.checkAtStart();
    if (this.#guard.because === undefined) await this.#deps.raft.begin();
  }

  async #useFounding(): Promise<void> {
    const { directory, raft } = this.#deps;
    this.#founding = await directory.founding();
    if (this.#founding !== undefined) raft.useCluster(this.#founding.cluster);
  }

  #place(): Place {
    const { config } = this.#deps;
    const host = [config.listen ?? [], localIps()].flat().join(' ');
    return { host, isPinned: config.moves === 'manual' };
  }

  /**
   * Asks other members for the cluster's name, and stores it. C dqlite servers and older dqlited
   * releases do not report a name.
   */
  async #learnName(servers: readonly string[]): Promise<void> {
    const { dial, directory, raft } = this.#deps;
    const signal = AbortSignal.timeout(nameTimeoutMs);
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

function localIps(): string[] {
  try {
    const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
    return all.flatMap(({ address, internal }) => (internal ? [] : address)).sort();
  } catch {
    // A sandbox may hide the interfaces.
    return [];
  }
}
