import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { ArchiveThread } from '../archive/thread/archive-thread.ts';
import { Subscriptions } from '../changes/live/subscriptions.ts';
import { handOver } from '../cluster/members/leading/handover.ts';
import { LeaderDuties } from '../cluster/members/leading/leader-duties.ts';
import { clusterView } from '../cluster/members/view/cluster-view.ts';
import { PromptFollowing } from '../cluster/members/view/prompt-following.ts';
import { LiveSettings } from '../observe/live-settings.ts';
import { isLockedOut } from '../observe/own-conditions.ts';
import { SlowStatements } from '../observe/slow-statements.ts';
import type { Status } from '../observe/status.ts';
import { keepCompiledCode } from '../runtime/process/compiled-code.ts';
import type { MemoryGuard } from '../runtime/process/memory-guard.ts';
import { setHeapOptions } from '../runtime/process/memory-policy/heap-options.ts';
import { backgroundClock, nodeClock } from '../runtime/process/node-clock.ts';
import { Invitations } from '../security/certificates/invitations.ts';
import { memoryBudget } from '../settings/config.ts';
import { ServerStatistics } from '../statistics/server-statistics.ts';
import { isStorageError } from '../storage/errors.ts';
import { ClusterUsageMeter } from '../usage/cluster-usage-meter.ts';
import { type AfterStart, afterStart } from './after-start.ts';
import { awaitOwnName } from './await-own-name.ts';
import { ClusterEntry } from './cluster-entry.ts';
import { Compaction } from './compaction.ts';
import { createGateway } from './create-gateway.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { sessionLimits } from './daemon-options.ts';
import { FrontEnds } from './front-ends.ts';
import { guardMemory } from './guard-memory.ts';
import { PageDeltas } from './page-deltas.ts';
import { checkSettings, closePorts } from './plan-start.ts';
import { repairFiles, withSalvageAdvice } from './repair-files.ts';
import { createReplication, type Replication, stopReplication } from './replication.ts';
import { requestFlush } from './request-flush.ts';
import { openResources, type Resources } from './resources.ts';
import { ServerOperations } from './server-operations.ts';
import { startArchive } from './start-archive.ts';
import { type StartedSql, startSql } from './start-sql.ts';

/** How long a restart waits for the databases in memory to be saved, and how often it checks. */
const saving = { maxMs: 10_000, pollMs: 20 };

/**
 * A single server. This class creates the modules, from the disk upwards, and wires them together,
 * which makes it the best place to start reading.
 *
 * A client's bytes flow from `Listener` through `ClientConnection` to a `Gateway` session. The
 * session passes a write to `SqlStateMachine`, which proposes it to Raft. Raft runs on its own
 * thread (`RaftThread`). Once the write is committed, Raft hands it back to `SqlStateMachine`, and
 * the session responds to the client.
 */
export class Daemon {
  readonly #deps: DaemonDependencies;
  readonly #resources: Resources;
  readonly #replication: Replication;
  readonly #entry: ClusterEntry;
  readonly #sql: StartedSql;
  readonly #duties: LeaderDuties;
  readonly #deltas: PageDeltas;
  readonly #usageMeter: ClusterUsageMeter;
  readonly #subscriptions: Subscriptions;
  readonly #operations: ServerOperations;
  readonly #frontEnds: FrontEnds;
  readonly #memoryGuard: MemoryGuard | undefined;
  readonly #invitations = new Invitations(nodeClock);
  readonly #stopping = new AbortController();
  #archive: ArchiveThread | undefined;

  /**
   * Starts a server. Resolves once it has read its log, restored its databases and started serving
   * clients. By then a joining server is a member of its cluster, and a sole voter is the leader.
   * If its files are damaged, it tries to repair them and starts a second time.
   * @throws UsageError, StartFailure, or a storage error
   */
  static async start(given: DaemonDependencies): Promise<Daemon> {
    const { config, loaded } = await checkSettings(given.config, (attempt) =>
      awaitOwnName(given, undefined, attempt),
    );
    const deps = { ...given, config };
    let resources: Resources | undefined;
    let replication: Replication | undefined;
    let daemon: Daemon | undefined;
    try {
      resources = await openResources(deps);
      // `sql` is not initialized yet, which is safe: the change feeds need SQLite only to process
      // commits, and the Raft thread delivers none before `startSql` returns.
      replication = await createReplication(
        deps,
        resources,
        () => sql.currentEngine(),
        loaded?.trial.foreign.replaced,
      );
      const entry = await ClusterEntry.prepare(deps, resources, replication);
      const { consensus } = replication.raft;
      resources.memberDial.guard.own = () => ({
        name: entry.clusterName ?? '',
        members: consensus.latest.configuration.servers,
      });
      // Compile SQLite while the Raft thread loads its log.
      const sql: StartedSql = startSql(deps, loaded, replication.store, resources.directory.path);
      await entry.loaded;
      daemon = new Daemon(deps, resources, replication, entry, sql);
      await daemon.#serve();
      void daemon.#prepareForRequests();
      return daemon;
    } catch (error) {
      // A server that had to search for its cluster loads its log only after it has begun to serve.
      if (daemon !== undefined && isStorageError(error)) await daemon.stop();
      else {
        if (resources !== undefined) await closePorts(resources);
        if (replication !== undefined) await stopReplication(replication);
        await resources?.directory.close();
      }
      if (!isStorageError(error) || given.wasDamaged) {
        throw withSalvageAdvice(error, deps.config.dataDir);
      }
      await repairFiles(deps, error, resources?.dial);
      return Daemon.start({ ...given, wasDamaged: true });
    }
  }

  private constructor(
    deps: DaemonDependencies,
    resources: Resources,
    replication: Replication,
    entry: ClusterEntry,
    sql: StartedSql,
  ) {
    this.#deps = deps;
    this.#resources = resources;
    this.#replication = replication;
    this.#entry = entry;
    this.#sql = sql;
    const { config, logger } = deps;
    const { dial, directory, identity, memberDial } = resources;
    const { machine, raftState, raft, store } = replication;
    const limits = sessionLimits(config);
    const slowStatements = new SlowStatements();
    const invitations = this.#invitations;
    const cluster = clusterView({
      config,
      self: identity.id,
      address: identity.address,
      raft,
      machine,
      dial,
      memberDial,
      signal: this.#stopping.signal,
      report: async (proposal) =>
        this.#operations.addTo(
          this.#deltas.addTo(this.#duties.comparison.addTo(await entry.report(proposal))),
        ),
    });
    const maxBytes = config.maxStatisticsMemory;
    const statistics = new ServerStatistics({ clock: nodeClock, machine, maxBytes });
    this.#usageMeter = new ClusterUsageMeter({
      self: identity.id,
      intervalMs: config.usageInterval,
      clock: backgroundClock,
      machine,
      consensus: raft.consensus,
      dial: memberDial,
      logger,
    });
    const compaction = new Compaction({
      config,
      directory: directory.path,
      replication,
      logger,
      archive: () => this.#archive,
      flushArchive: () =>
        requestFlush(this.#archive, raft.consensus.latest.configuration.servers, memberDial),
    });
    const gateway = createGateway(deps, {
      compaction: { compaction, dial },
      resources,
      replication,
      sql,
      cluster,
      entry,
      limits,
      slowStatements,
      statistics,
      usageMeter: this.#usageMeter,
      archive: {
        backupSnapshot: (request) => this.#operations.backupSnapshot(request),
        // A server without an archive never competes for its lease.
        archiveHeartbeat: async (text) =>
          this.#archive?.hear(text) ?? config.backupTo === undefined,
        flushArchive: async (isForwarded) => {
          const members = isForwarded ? [] : raft.consensus.latest.configuration.servers;
          return config.backupTo === undefined
            ? undefined
            : requestFlush(this.#archive, members, memberDial);
        },
      },
    });
    const { memoryQueue: queue } = gateway.shared;
    this.#memoryGuard = guardMemory(deps, { queue, raft, store, sql });
    this.#duties = new LeaderDuties({
      config,
      self: identity.id,
      raft,
      raftState,
      describeSelf: () => ({ failureDomain: config.failureDomain, weight: gateway.shared.weight }),
      dial,
      hasExpired: () => isLockedOut(resources.tls?.ends ?? {}, Date.now()),
      logger,
      machine,
      directory,
      store,
      fatal: deps.fatal,
    });
    this.#deltas = new PageDeltas(deps, resources, replication);
    const subscriptions = new Subscriptions({
      limit: config.maxSubscriptions,
      connections: gateway.connections,
      following: new PromptFollowing({
        consensus: raft.consensus,
        dial: memberDial,
        machine,
        signal: this.#stopping.signal,
      }),
      nextId: () => gateway.nextConnectionId(),
      shared: gateway.shared,
    });
    this.#subscriptions = subscriptions;
    const settings = new LiveSettings(config, limits, (level) => {
      logger.setLevel(level);
      raft.setLogLevel(level);
    });
    const operations = new ServerOperations(deps, {
      resources,
      replication,
      entry,
      sql,
      gateway,
      invitations,
      subscriptions,
      settings,
      slowStatements,
      statistics,
      memoryGuard: this.#memoryGuard,
      archive: () => this.#archive,
    });
    this.#operations = operations;
    this.#frontEnds = new FrontEnds(deps, {
      resources,
      replication,
      gateway,
      operations,
      invitations,
      subscriptions,
    });
  }

  /** The address at which clients and other servers reach this server. */
  get address(): string {
    return this.#resources.identity.address;
  }

  get appliedIndex(): number {
    return this.#replication.machine.appliedIndex;
  }

  /** The URL of the console, or undefined if HTTP is disabled. */
  get consoleUrl(): string | undefined {
    return this.#frontEnds.consoleUrl;
  }

  /** Accepts a connection from the application in which this server is embedded. */
  acceptApplication(socket: Socket): void {
    this.#frontEnds.acceptApplication(socket);
  }

  /** Returns this server's status, as shown by `dqlited status`. */
  status(): Promise<Status> {
    return this.#operations.status();
  }

  /** Reloads the certificates and the access file. */
  async reload(): Promise<void> {
    const { access, httpTls, tls } = this.#resources;
    await Promise.all([access.reload(), tls?.reload(), httpTls?.reload()]);
  }

  /**
   * Tries to write the databases in memory to the checkpoint. They may include writes whose entries
   * are damaged on disk, which a restart would lose.
   */
  async saveDatabases(): Promise<void> {
    const { machine, raft } = this.#replication;
    const { appliedIndex } = machine;
    const deadline = performance.now() + saving.maxMs;
    if (machine.stopped !== undefined) return;
    await raft.repair({ kind: 'checkpoint', path: '', offset: undefined, what: '' }, undefined);
    raft.wantSnapshot();
    while (performance.now() < deadline) {
      if (((await raft.status()).raft?.snapshotIndex ?? appliedIndex) >= appliedIndex) return;
      await pause(saving.pollMs);
    }
  }

  /**
   * Shuts down gracefully: transfers leadership and the voter role to other servers, finishes the
   * requests in flight, and closes all connections, the log and the data directory. It waits for
   * clients for at most --stop-timeout.
   */
  async stop(): Promise<void> {
    const { config, logger } = this.#deps;
    const { directory, identity, memberDial: dial } = this.#resources;
    const { raftState, raft, scrub } = this.#replication;
    this.#stopping.abort();
    this.#duties.stop();
    this.#deltas.stop();
    scrub.stop();
    this.#frontEnds.stopKeepAlive();
    this.#subscriptions.stop();
    const deadline = performance.now() + config.stopTimeout;
    const { consensus } = raft;
    await this.#usageMeter.prepareToStop(deadline);
    // Keep accepting connections for now, because the next leader may need this server's vote.
    const hasOthers = await handOver({
      config,
      self: identity.id,
      consensus,
      raftState,
      dial,
      logger,
    });
    await this.#frontEnds.finishRequests(hasOthers, deadline);
    await this.#usageMeter.stop(deadline);
    this.#memoryGuard?.stop();
    this.#invitations.close();
    this.#operations.close();
    this.#sql.threads.close();
    await closePorts(this.#resources);
    await this.#archive?.stop();
    // An application's tests may stop every server before `#prepareForRequests` has saved its code.
    if (this.#deps.isEmbedded === true) {
      await raft.keepCompiledCode();
      keepCompiledCode();
    }
    await stopReplication(this.#replication);
    await directory.close();
  }

  async #serve(): Promise<void> {
    const { config, logger } = this.#deps;
    const { dial, identity, memberDial } = this.#resources;
    const { log, machine, raftState, raft, scrub } = this.#replication;
    const { signal } = this.#stopping;
    await this.#frontEnds.serve();
    this.#duties.start();
    this.#deltas.start();
    scrub.start();
    await this.#entry.enter(signal);
    await raftState.untilSettled();
    // A clone would take the archive from its original.
    if (this.#entry.clone.state !== undefined) return;
    this.#archive = await startArchive({
      directory: this.#resources.directory.path,
      clusterName: (await this.#resources.directory.founding())?.cluster,
      machine,
      config,
      identity,
      cluster: this.#entry.archiveName,
      replaced: this.#sql.loaded?.trial.foreign.replaced ?? [],
      log,
      logger,
      audit: this.#resources.access.audit,
      consensus: raft.consensus,
      dial,
      memberDial,
      signal,
    });
  }

  /** Runs the steps that speed up later requests. */
  async #prepareForRequests(): Promise<void> {
    const { config, isEmbedded } = this.#deps;
    const { raftState, raft } = this.#replication;
    const loadHttp = () => this.#frontEnds.loadHttp();
    // Leave V8 alone in a witness, which serves no requests and must save memory, and leave its
    // flags alone in an embedded server, whose process belongs to the application.
    const steps: AfterStart[] = config.witness
      ? [loadHttp]
      : [() => raft.keepCompiledCode(), loadHttp, keepCompiledCode];
    if (!config.witness && isEmbedded !== true)
      steps.push(() => setHeapOptions(memoryBudget(config)?.hasSmallHeaps));
    // The log that was read at startup is garbage now, and nothing else would make V8 look at it.
    steps.push(() => raft.reclaim().catch(() => {}));
    await afterStart(raftState, this.#stopping.signal, steps);
  }
}
