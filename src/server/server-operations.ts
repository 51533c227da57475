import type { ArchiveThread } from '../archive/thread/archive-thread.ts';
import { removalNotice } from '../base/removal-notice.ts';
import type { Subscriptions } from '../changes/live/subscriptions.ts';
import { memberLogs } from '../cluster/members/view/cluster-view.ts';
import type { RaftThreadStatus } from '../cluster/raft-thread/services.ts';
import type { Gateway } from '../gateway/gateway.ts';
import type { Leader } from '../gateway/ports/cluster-view.ts';
import type { ClusterOverview } from '../observe/cluster-overview.ts';
import type { Condition } from '../observe/condition-table.ts';
import { type Health, healthOf } from '../observe/health.ts';
import type { LiveSettings, SettingStatus } from '../observe/live-settings.ts';
import type { Load } from '../observe/load.ts';
import { LoadHistory, type LoadSample } from '../observe/load-history.ts';
import type {
  ClientStatus,
  DatabaseFilter,
  DatabaseStatus,
  Killed,
  Operations,
} from '../observe/operations.ts';
import { overviewOf } from '../observe/overview.ts';
import { type CertificateEnds, isLockedOut, ownConditions } from '../observe/own-conditions.ts';
import { RecentOverview } from '../observe/recent-overview.ts';
import type { LogEntry } from '../observe/server-log.ts';
import { sharedSettings } from '../observe/shared-settings.ts';
import type { SlowStatements, SlowText } from '../observe/slow-statements.ts';
import type { ArchiveContents, DatabaseQuery, Status } from '../observe/status.ts';
import { reasonForNoLeader, serverStatuses, toleratedFailures } from '../observe/status-report.ts';
import type { SnapshotProgress, SnapshotRequest } from '../protocol/backup.ts';
import { ownCapabilities } from '../protocol/capabilities.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { Report } from '../protocol/report.ts';
import { leaseStatuses } from '../run/server/lease-status.ts';
import { system } from '../runtime/native/system.ts';
import { fallbacksInUse } from '../runtime/process/fallbacks.ts';
import type { MemoryGuard } from '../runtime/process/memory-guard.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import type { ProcessMeter } from '../runtime/process/process-meter.ts';
import { watchTurns } from '../runtime/process/turn-monitor.ts';
import type {
  InvitationMade,
  InvitationRequest,
  Invitations,
} from '../security/certificates/invitations.ts';
import { ClusterStatements } from '../statistics/cluster-statements.ts';
import type { ServerStatistics } from '../statistics/server-statistics.ts';
import { readLosses } from '../storage/directory/losses.ts';
import { asideDirectories } from '../storage/directory/set-aside.ts';
import { freeSpaceOf } from '../storage/disk/free-space.ts';
import { listedServers } from '../wire/queries/listed-servers.ts';
import {
  foreignAddresses,
  logsFromLeader,
  membersFromLeader,
  reportsOfMembers,
} from '../wire/queries/member-reports.ts';
import type { ClusterEntry } from './cluster-entry.ts';
import { contendedDatabases } from './contended-databases.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import {
  countDatabases,
  mapDatabases,
  namedDatabases,
  statusOfDatabase,
} from './database-statuses.ts';
import { LeaderProbe } from './leader-probe.ts';
import { extensionStatuses, sharedSql } from './load-sql.ts';
import type { Replication } from './replication.ts';
import { requestSnapshot } from './request-snapshot.ts';
import type { Resources } from './resources.ts';
import type { StartedSql } from './start-sql.ts';

const pageBytes = 4096;
/** The maximum number of sessions listed. A longer list would be of no use to an operator. */
const maxSessions = 1000;
/** How logs refer to an operator who uses the CLI. */
const localOperator = 'a command on this machine';

/** The modules whose state operators can inspect. */
interface ObservedModules {
  readonly resources: Resources;
  readonly replication: Replication;
  readonly entry: ClusterEntry;
  readonly sql: StartedSql;
  readonly gateway: Gateway;
  readonly statistics: ServerStatistics;
  readonly invitations: Invitations;
  readonly settings: LiveSettings;
  readonly slowStatements: SlowStatements;
  readonly subscriptions: Subscriptions;
  readonly memoryGuard: MemoryGuard | undefined;
  /** Returns undefined if the cluster has no archive. */
  readonly archive: () => ArchiveThread | undefined;
}

/** Implements `Operations` by collecting state from the server's modules. */
export class ServerOperations implements Operations {
  readonly #deps: DaemonDependencies;
  readonly #modules: ObservedModules;
  readonly #startedAt = performance.now();
  readonly #history: LoadHistory;
  readonly #statements: ClusterStatements;
  readonly #probe: LeaderProbe;
  readonly #turns = watchTurns();
  readonly #recent = new RecentOverview(() => this.overview(), nodeClock);
  #meter: ProcessMeter | undefined;

  constructor(deps: DaemonDependencies, modules: ObservedModules) {
    this.#modules = modules;
    this.#deps = deps;
    this.#statements = new ClusterStatements(
      modules.statistics,
      modules.gateway.shared,
      modules.resources.memberDial,
    );
    this.#probe = new LeaderProbe(modules.resources.dial);
    this.#history = new LoadHistory(() => this.#load());
  }

  /** Stops the timers, which would otherwise keep the whole server from being garbage collected. */
  close(): void {
    this.#history.close();
    this.#turns.close();
    this.#meter?.close();
  }

  async status(query: DatabaseQuery = {}, sees?: DatabaseFilter): Promise<Status> {
    const node = await this.#modules.replication.raft.status();
    return (await this.#statusOf(node, query, sees)).status;
  }

  /** Extends this server's report with what other members need to build their cluster overview. */
  addTo(report: Report): Report {
    if (report.member === undefined) return report;
    const conditions = this.#ownConditions(report.member.hasSetAside === true);
    const settings = {
      ...sharedSettings(this.#modules.settings.current),
      ...(this.#deps.config.witness ? {} : sharedSql(this.#modules.sql.loaded)),
    };
    const { encryption, isSoleWriter: writesArchive } = this.#modules.archive()?.status ?? {};
    const isOn = this.#deps.config.backupTo !== undefined;
    const archiving = isOn
      ? encryption && { isOn, keys: encryption.ownKeys, erases: true }
      : { isOn, keys: [] };
    const contended = contendedDatabases(this.#modules.gateway.shared);
    const failure = this.#probe.failureOf(report.leader);
    // Keep a reported failure current, since readiness may not be asked for again.
    if (failure !== undefined) void this.#probeLeader();
    const failures = { ...report.member.failures };
    if (report.leader && failure) failures[report.leader.address] = failure;
    const links = { failures, unreachable: Object.keys(failures) };
    const member = { ...report.member, ...links, conditions, settings, writesArchive, contended };
    return { ...report, member: { ...member, archiving } };
  }

  #ownConditions(hasSetAside: boolean): Condition[] {
    const { directory, identity } = this.#modules.resources;
    const { raft, scrub } = this.#modules.replication;
    const { verifiesAll, wasDamaged } = this.#deps;
    const atStart = Math.max(raft.damageAtStart.files, verifiesAll || wasDamaged ? 1 : 0);
    return ownConditions({
      address: identity.address,
      directory: directory.path,
      nowMs: Date.now(),
      lacksSpace: this.#modules.replication.raft.consensus.latest.lacksSpace === true,
      lacksMemory: this.#modules.memoryGuard?.isExhausted === true,
      reachedLimit: this.#reachedLimit(),
      space: freeSpaceOf(directory.path),
      damagedRegions: atStart + scrub.status.damaged,
      losses: readLosses(directory.path),
      archive: this.#modules.archive()?.status,
      certificateEnds: this.#certificateEnds(),
      hasSetAside,
      awaitsAdmission: this.#modules.replication.raftState.isUnadmittedVoter,
    });
  }

  /** Names the limit because of which this server refuses new clients, if it does. */
  #reachedLimit(): string | undefined {
    const { descriptors } = this.#modules.resources;
    if (!descriptors.admitsClient())
      return `its limit of ${descriptors.limit} open files (LimitNOFILE)`;
    return this.#modules.gateway.connections.isFull ? 'its --max-connections' : undefined;
  }

  #certificateEnds(): CertificateEnds {
    const { httpTls, tls } = this.#modules.resources;
    return { ...tls?.ends, ...(httpTls && { http: httpTls.endMs }) };
  }

  #isLockedOut(): boolean {
    return isLockedOut(this.#certificateEnds(), Date.now());
  }

  /** Returns the names of the active conditions, both this server's and the cluster-wide ones. */
  async #conditionNames(status: Status, health: Health): Promise<ReadonlySet<string>> {
    const own = this.#ownConditions(status.setAside.some(({ isDamaged }) => !isDamaged));
    const { conditions = [] } = (await this.#recent.get()) ?? {};
    // The cluster overview may be stale, so ignore its `no_leader` condition. Whether there is a
    // leader is determined below, from this server's current state.
    const shared = conditions.filter(({ address, name }) => !address && name !== 'no_leader');
    // As in `status`, an elected server counts as the leader even before it is ready to serve.
    const hasLeader =
      this.#modules.gateway.shared.machine.leadershipPending ||
      health.checks.some(({ name, ok }) => name === 'leader' && ok);
    return new Set([
      ...[...own, ...shared].map(({ name }) => name),
      ...(hasLeader ? [] : ['no_leader']),
    ]);
  }

  #noLeaderBecause(node: RaftThreadStatus): string | undefined {
    const { entry, replication, resources } = this.#modules;
    const reason = reasonForNoLeader(resources.identity, replication.raft.consensus.latest, node);
    if (reason !== undefined && this.#isLockedOut()) {
      return 'the certificate of this server or its CA has expired, so the others refuse it';
    }
    return entry.waitsBecause ?? reason;
  }

  async overview(): Promise<ClusterOverview> {
    const { dial, memberDial } = this.#modules.resources;
    const { entry } = this.#modules;
    const { raft } = this.#modules.replication;
    const self = { ...this.addTo(await entry.report(undefined)), ...ownCapabilities };
    const { configuration, leader } = raft.consensus.latest;
    // While this server is still joining, its own member list may be out of date and omit it. In
    // that case, fetch the current list from the leader.
    const isListed = configuration.servers.some(({ id }) => id === self.id);
    const current = isListed
      ? undefined
      : leader && (await membersFromLeader(leader.address, memberDial));
    const servers = current ?? configuration.servers;
    // Prefer the addresses of the live links. If a member has moved, the log keeps its old address
    // until there is a leader.
    const { peers } = await raft.status();
    const found = servers.map(({ id, address }) => {
      return { id, address: peers.find((peer) => peer.id === id)?.address ?? address };
    });
    const responses = await reportsOfMembers(found, self, dial);
    // The leader doesn't contact spares, so a spare may learn of the leader only from the other
    // servers' reports.
    const known =
      leader ?? [...responses.reports.values()].find((report) => report?.leader)?.leader;
    const logs = known === undefined ? [] : await logsFromLeader(known.address, memberDial);
    // Servers that each ran alone before they were given the same list have no member in common.
    const listed = servers.length === 1 ? (await listedServers(this.#deps.config)).entries : [];
    const others = listed.filter((address) => address !== self.address);
    const foreignListed = await foreignAddresses(others, self, dial);
    const { waitsBecause } = entry;
    const overview = overviewOf({
      cluster: self.cluster,
      servers,
      ...responses,
      foreignListed,
      logs,
      waitsBecause,
      isLockedOut: this.#isLockedOut(),
    });
    if (leader === undefined && known !== undefined && (await this.#wasRemoved(known)))
      return { ...overview, advice: [removalNotice] };
    const { loopbackAdvice } = this.#modules.replication.names;
    const cloneAdvice = entry.clone.state === 'isolated' ? entry.clone.advice : undefined;
    const advice = [cloneAdvice ?? [], loopbackAdvice ?? [], overview.advice].flat();
    // The leader's view of this server's id may be that of another process.
    const isFollower = servers.some(({ id, role }) => id === self.id && role !== 'spare');
    if (advice.length === 0 && isFollower && raft.consensus.latest.leader === undefined)
      advice.push(
        'the leader has not contacted this server: if that lasts, check that its address leads here from the other members',
      );
    return { ...overview, advice };
  }

  /** Asks the leader, because a server that was down at the time never learns of its removal. */
  async #wasRemoved(leader: { readonly address: string }): Promise<boolean> {
    const { identity, memberDial } = this.#modules.resources;
    const { servers } = this.#modules.replication.raft.consensus.latest.configuration;
    // A server that has yet to join has an empty log, or is replacing the member at its address.
    const replaces = servers.some(
      (one) => one.address === identity.address && one.id !== identity.id,
    );
    if (servers.length === 0 || replaces) return false;
    const members = await membersFromLeader(leader.address, memberDial);
    return members?.every(({ id }) => id !== identity.id) === true;
  }

  async health(isLocal = false): Promise<Health> {
    if (!isLocal) await this.#probeLeader();
    return this.#healthOf(await this.#modules.replication.raft.status());
  }

  /** Imports the metrics code lazily, to keep it from delaying startup. */
  async loadMetrics() {
    const { metricsText } = await import('../observe/metrics/metrics.ts');
    const { ProcessMeter } = await import('../runtime/process/process-meter.ts');
    return { metricsText, ProcessMeter };
  }

  async metrics(sees: DatabaseFilter = () => true): Promise<string> {
    const { access, directory } = this.#modules.resources;
    const { gateway, sql } = this.#modules;
    const { raft, store } = this.#modules.replication;
    const { metricsText, ProcessMeter } = await this.loadMetrics();
    this.#meter ??= new ProcessMeter();
    await this.#probeLeader();
    const node = await raft.status();
    const { health, status } = await this.#statusOf(node, { limit: 0 });
    return metricsText({
      status,
      health,
      conditions: await this.#conditionNames(status, health),
      certificateEnds: this.#certificateEnds(),
      node,
      requests: gateway.shared.times,
      auditEvents: access.audit.counts,
      requestsUnderWay: gateway.busySessionCount,
      subscriptions: this.#modules.subscriptions.counts,
      databaseCount: gateway.shared.machine.visibleCount,
      namedDatabases: await namedDatabases(gateway.shared, sees),
      clientBytes: gateway.shared.clientMemory.heldBytes,
      pageBytes: store.memory.residentPages * pageBytes,
      sqlThreads: sql.threads.size,
      freeDiskBytes: freeSpaceOf(directory.path)?.freeBytes,
      process: this.#meter.sample(),
    });
  }

  async invite(request: InvitationRequest, by = localOperator): Promise<InvitationMade> {
    const { access } = this.#modules.resources;
    const { config } = this.#deps;
    const { invitations } = this.#modules;
    if (!config.httpOnMainPort) {
      return {
        refused: "new servers need HTTP on this server's main port: start it without --no-http",
      };
    }
    access.audit.record('server invited', { name: by, hosts: request.hosts });
    return invitations.invite(request);
  }

  async load(): Promise<Load> {
    return this.#load();
  }

  async history(): Promise<readonly LoadSample[]> {
    return this.#history.moments;
  }

  #load(): Load {
    const { busySessionCount, shared } = this.#modules.gateway;
    const { reads, writes, phases, failures } = shared.times;
    const used = process.cpuUsage();
    return {
      at: performance.now() - this.#startedAt,
      reads: reads.read(),
      writes: writes.read(),
      phases,
      failures: [...failures.values()].reduce((sum, count) => sum + count, 0),
      busyMs: performance.eventLoopUtilization().active,
      processorMs: (used.user + used.system) / 1000,
      residentBytes: system.residentBytes(),
      requestsUnderWay: busySessionCount,
    };
  }

  async sessions(): Promise<readonly ClientStatus[]> {
    const { gateway, subscriptions } = this.#modules;
    const order = ['statement', 'transaction', 'import', 'subscription', 'relay', 'nothing'];
    return [...gateway.sessions(), ...subscriptions.list()]
      .sort((a, b) => order.indexOf(a.doing) - order.indexOf(b.doing))
      .slice(0, maxSessions);
  }

  async kill(id: number, by = localOperator, work?: string): Promise<{ readonly ended: Killed }> {
    const { gateway, subscriptions } = this.#modules;
    if (work !== undefined && !gateway.sessions().some((one) => one.id === id && one.work === work))
      return { ended: 'nothing' };
    const ended = subscriptions.kill(id) ? 'subscription' : gateway.interrupt(id);
    if (['statement', 'transaction', 'subscription', 'relay'].includes(ended)) {
      this.#modules.resources.access.audit.record('client interrupted', {
        name: by,
        connection: id,
        ended,
      });
    }
    return { ended };
  }

  async backups(): Promise<ArchiveContents> {
    return this.#modules.archive()?.contents() ?? { ranges: [] };
  }

  backupSnapshot(request: SnapshotRequest): Promise<SnapshotProgress> {
    const { archive, entry, replication, resources } = this.#modules;
    const members = replication.raft.consensus.latest.configuration.servers;
    return requestSnapshot(request, {
      isEnabled: this.#deps.config.backupTo !== undefined,
      archive: archive(),
      address: resources.identity.address,
      directory: resources.directory.path,
      members,
      dial: resources.memberDial,
      reports: async () => {
        const self = this.addTo(await entry.report(undefined));
        return (await reportsOfMembers(members, self, resources.dial)).reports;
      },
    });
  }

  statements: Operations['statements'] = (query, isVisible) =>
    this.#statements.report(query, isVisible);

  resetStatements: Operations['resetStatements'] = (database, owns) =>
    this.#statements.reset(database, owns);

  async slowStatements(): Promise<readonly SlowText[]> {
    return this.#modules.slowStatements.list();
  }

  async log(): Promise<readonly LogEntry[]> {
    return this.#deps.logger.recent;
  }

  async settings(): Promise<readonly SettingStatus[]> {
    return this.#modules.settings.list();
  }

  async change(
    name: string,
    value: string,
    by = localOperator,
  ): Promise<{ readonly problem: string | undefined }> {
    const problem = this.#modules.settings.change(name, value);
    if (problem === undefined) this.#deps.logger.info({ by, name, value }, 'a setting was changed');
    return { problem };
  }

  databases(query: DatabaseQuery = {}, sees?: DatabaseFilter): Promise<DatabaseStatus[]> {
    const { shared } = this.#modules.gateway;
    return mapDatabases(shared, query, sees, (replica) => statusOfDatabase(shared, replica));
  }

  async #probeLeader(): Promise<void> {
    const leader = await this.#leader();
    if (leader && leader.id !== this.#modules.resources.identity.id) await this.#probe.run(leader);
  }

  async #leader(): Promise<Leader | undefined> {
    const { gateway } = this.#modules;
    const { identity } = this.#modules.resources;
    const { latest: transition } = this.#modules.replication.raft.consensus;
    const { servers } = transition.configuration;
    const isSpare = servers.find(({ id }) => id === identity.id)?.role === 'spare';
    // The leader doesn't contact spares, so a spare asks the voters who the leader is.
    return transition.leader ?? (isSpare ? gateway.shared.cluster.findLeader() : undefined);
  }

  async #healthOf(node: RaftThreadStatus): Promise<Health> {
    const { machine, raft } = this.#modules.replication;
    const { latest: transition } = raft.consensus;
    const leader = await this.#leader();
    return healthOf({
      transition,
      leader,
      leaderFailure: this.#probe.failureOf(leader),
      reachedLimit: this.#reachedLimit(),
      raft: node.raft,
      noLeaderBecause: this.#noLeaderBecause(node),
      stoppedBecause: machine.stopped,
      restoring: machine.restoring,
      appliedIndex: machine.appliedIndex,
    });
  }

  async #statusOf(
    node: RaftThreadStatus,
    query: DatabaseQuery,
    sees?: DatabaseFilter,
  ): Promise<{ status: Status; health: Health }> {
    const { shared } = this.#modules.gateway;
    const databases = await mapDatabases(shared, query, sees, ({ database }) =>
      textOfName(database.name),
    );
    const databaseCount = await countDatabases(shared, sees);
    const { config } = this.#deps;
    const { directory, disk, identity, listener, protection, tls } = this.#modules.resources;
    const { machine, raft, scrub } = this.#modules.replication;
    const { archive, gateway, sql } = this.#modules;
    const setAside = await asideDirectories(directory.path);
    const health = await this.#healthOf(node);
    const { latest: transition } = raft.consensus;
    const { id, address } = identity;
    const { servers } = transition.configuration;
    const members = serverStatuses(id, node, memberLogs(config, node));
    const status: Status = {
      version: this.#deps.version,
      processId: process.pid,
      uptimeMs: Math.round(performance.now() - this.#startedAt),
      id,
      address,
      listen: config.listen ?? address,
      ...(this.#modules.entry.clone.state !== undefined && { isClone: true }),
      protection,
      tls: tls?.status(),
      dataDir: directory.path,
      engine: sql.loaded?.trial.foreign.build ?? sql.engine.build,
      ...(sql.loaded !== undefined &&
        sql.loaded.trial.modules.length > 0 && { extensions: extensionStatuses(sql.loaded) }),
      disk: disk.backend,
      diskReason: disk.reason,
      fallbacks: fallbacksInUse(),
      lacksSpace: transition.lacksSpace === true,
      state: transition.state,
      role: servers.find((server) => server.id === id)?.role,
      isWitness: config.witness,
      term: transition.term,
      leader: transition.leader,
      ready: health.ready,
      noLeaderBecause: this.#noLeaderBecause(node),
      stoppedBecause: machine.stopped,
      setAside: setAside.map(({ at, isDamaged, path, server, why }) => ({
        path,
        server,
        at,
        why,
        ...(isDamaged && { isDamaged }),
      })),
      // Entries may have been applied since the Raft thread answered.
      lastIndex: node.raft ? Math.max(node.raft.lastIndex, machine.appliedIndex) : 0,
      commitIndex: node.raft ? Math.max(node.raft.commitIndex, machine.appliedIndex) : 0,
      appliedIndex: machine.appliedIndex,
      snapshotIndex: node.raft?.snapshotIndex ?? 0,
      archive: archive()?.status,
      scrub: scrub.status,
      connections: listener.connectionCount,
      databases,
      databaseCount,
      leases: leaseStatuses(this.#modules.replication.pageServer.leases.committed),
      longestTurns: { main: this.#turns.longest, raft: node.longestTurn },
      statements: gateway.runningStatements().slice(0, 100),
      servers: members,
      toleratedFailures: transition.state === 'leader' ? toleratedFailures(members) : undefined,
    };
    return { status, health };
  }
}
