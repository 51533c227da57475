import { logsFromLeader, reportsOfMembers } from '../admin/member-reports.ts';
import { memberLogs } from '../cluster/members/cluster-view.ts';
import type { RaftThreadStatus } from '../cluster/raft-thread/services.ts';
import type { Gateway } from '../gateway/gateway.ts';
import type { Subscriptions } from '../live/subscriptions.ts';
import { system } from '../native/system.ts';
import type { ClusterOverview } from '../operations/observe/cluster-overview.ts';
import type { Condition } from '../operations/observe/condition-table.ts';
import { type Health, healthOf } from '../operations/observe/health.ts';
import type { LiveSettings, SettingStatus } from '../operations/observe/live-settings.ts';
import type { Load } from '../operations/observe/load.ts';
import { LoadHistory, type LoadMoment } from '../operations/observe/load-history.ts';
import type {
  ClientStatus,
  DatabaseStatus,
  Killed,
  Operations,
} from '../operations/observe/operations.ts';
import { overviewOf } from '../operations/observe/overview.ts';
import {
  type CertificateEnds,
  isLockedOut,
  ownConditions,
} from '../operations/observe/own-conditions.ts';
import { RecentOverview } from '../operations/observe/recent-overview.ts';
import type { LogEntry } from '../operations/observe/server-log.ts';
import { sharedSettings } from '../operations/observe/shared-settings.ts';
import type { SlowStatements, SlowText } from '../operations/observe/slow-statements.ts';
import type { ArchiveStatus, Status } from '../operations/observe/status.ts';
import {
  reasonForNoLeader,
  serverStatuses,
  toleratedFailures,
} from '../operations/observe/status-report.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { Report } from '../protocol/report.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import type { ProcessMeter } from '../runtime/process/process-sample.ts';
import { watchTurns } from '../runtime/process/turn-watch.ts';
import type {
  InvitationMade,
  InvitationRequest,
  Invitations,
} from '../security/certificates/invitations.ts';
import { asideFolders } from '../storage/directory/set-aside.ts';
import { freeSpaceOf } from '../storage/disk/free-space.ts';
import type { ClusterEntry } from './cluster-entry.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import type { Replication } from './replication.ts';
import type { Resources } from './resources.ts';
import type { StartedSql } from './start-sql.ts';

const PAGE_BYTES = 4096;
/** Longer lists help nobody. */
const MAX_SESSIONS = 1000;
/** The name of an operator who uses the command line. */
const HERE = 'a command on this machine';

/** The modules of a server that operators look at. */
interface ObservedModules {
  readonly resources: Resources;
  readonly replication: Replication;
  readonly entry: ClusterEntry;
  readonly sql: StartedSql;
  readonly gateway: Gateway;
  readonly invitations: Invitations;
  readonly settings: LiveSettings;
  readonly slowStatements: SlowStatements;
  readonly subscriptions: Subscriptions;
  /** Undefined: the cluster has no archive. */
  readonly archive: () => ArchiveStatus | undefined;
}

/** Looks at the modules of a server for its operators. */
export class ServerOperations implements Operations {
  readonly #deps: DaemonDependencies;
  readonly #modules: ObservedModules;
  readonly #startedAt = performance.now();
  readonly #history: LoadHistory;
  readonly #turns = watchTurns();
  readonly #recent = new RecentOverview(() => this.overview(), nodeClock);
  #meter: ProcessMeter | undefined;

  constructor(deps: DaemonDependencies, modules: ObservedModules) {
    this.#modules = modules;
    this.#deps = deps;
    this.#history = new LoadHistory(() => this.#load());
  }

  /** Ends the timers, which would keep the whole server in memory. */
  close(): void {
    this.#history.close();
    this.#turns.close();
  }

  async status(): Promise<Status> {
    return this.#statusOf(await this.#modules.replication.raft.status());
  }

  /** Adds what other members need for their overview to the report of this server. */
  addTo(report: Report): Report {
    if (report.member === undefined) return report;
    const conditions = this.#ownConditions(report.member.hasSetAside === true);
    const settings = sharedSettings(this.#deps.config);
    return { ...report, member: { ...report.member, conditions, settings } };
  }

  #ownConditions(hasSetAside: boolean): Condition[] {
    const { directory, identity } = this.#modules.resources;
    return ownConditions({
      address: identity.address,
      nowMs: Date.now(),
      lacksSpace: this.#modules.replication.raft.consensus.latest.lacksSpace === true,
      space: freeSpaceOf(directory.path),
      archive: this.#modules.archive(),
      certificateEnds: this.#certificateEnds(),
      hasSetAside,
    });
  }

  #certificateEnds(): CertificateEnds {
    const { httpTls, tls } = this.#modules.resources;
    return { ...tls?.ends, ...(httpTls && { http: httpTls.endMs }) };
  }

  #isLockedOut(): boolean {
    return isLockedOut(this.#certificateEnds(), Date.now());
  }

  /** The names of the conditions of this server, and of those that concern the whole cluster. */
  async #conditionNames(status: Status, health: Health): Promise<ReadonlySet<string>> {
    const own = this.#ownConditions((status.setAside ?? []).length > 0);
    const { conditions = [] } = (await this.#recent.get()) ?? {};
    // This server knows best whether it has a leader now, and the overview may be old.
    const shared = conditions.filter(({ address, name }) => !address && name !== 'no_leader');
    // As in `status`, an elected server counts as the leader before it is ready to serve.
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
    const reason = reasonForNoLeader(
      resources.identity.id,
      replication.raft.consensus.latest,
      node,
    );
    if (reason !== undefined && this.#isLockedOut()) {
      return 'the certificate of this server or its CA has expired, so the others refuse it';
    }
    return entry.waitsBecause ?? reason;
  }

  async overview(): Promise<ClusterOverview> {
    const { dial } = this.#modules.resources;
    const { entry } = this.#modules;
    const { raft } = this.#modules.replication;
    const self = this.addTo(await entry.report(undefined));
    const { configuration, leader } = raft.consensus.latest;
    const { servers } = configuration;
    // A member may have moved, and the log has its old address until there is a leader.
    const { peers } = await raft.status();
    const found = servers.map(({ id, address }) => {
      return { id, address: peers.find((peer) => peer.id === id)?.address ?? address };
    });
    const answers = await reportsOfMembers(found, self, dial);
    // The leader does not talk to spares, so a spare may only know it from the others.
    const known = leader ?? [...answers.reports.values()].find((report) => report?.leader)?.leader;
    const logs = known === undefined ? [] : await logsFromLeader(known.address, dial);
    const { waitsBecause } = entry;
    return overviewOf({
      cluster: self.cluster,
      servers,
      ...answers,
      logs,
      waitsBecause,
      isLockedOut: this.#isLockedOut(),
    });
  }

  async health(): Promise<Health> {
    return this.#healthOf(await this.#modules.replication.raft.status());
  }

  /** Loads the code for `metrics`, which would delay the start. */
  async loadMetrics() {
    const { metricsText } = await import('../operations/metrics/metrics.ts');
    const { ProcessMeter } = await import('../runtime/process/process-sample.ts');
    return { metricsText, ProcessMeter };
  }

  async metrics(): Promise<string> {
    const { access, directory } = this.#modules.resources;
    const { gateway, sql } = this.#modules;
    const { raft, store } = this.#modules.replication;
    const { metricsText, ProcessMeter } = await this.loadMetrics();
    this.#meter ??= new ProcessMeter();
    const node = await raft.status();
    const status = await this.#statusOf(node);
    const health = await this.#healthOf(node);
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
      databases: await this.databases(),
      clientBytes: gateway.shared.clientMemory.heldBytes,
      pageBytes: store.memory.residentPages * PAGE_BYTES,
      sqlThreads: sql.threads.size,
      freeDiskBytes: freeSpaceOf(directory.path)?.freeBytes,
      process: this.#meter.sample(),
    });
  }

  async invite(request: InvitationRequest): Promise<InvitationMade> {
    const { access } = this.#modules.resources;
    const { config } = this.#deps;
    const { invitations } = this.#modules;
    if (!config.httpOnMainPort) {
      return {
        refused: 'new servers need HTTP on the port of this one: start it without --no-http',
      };
    }
    access.audit.record('server invited', { hosts: request.hosts });
    return invitations.invite(request);
  }

  async load(): Promise<Load> {
    return this.#load();
  }

  async history(): Promise<readonly LoadMoment[]> {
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
    const order = ['statement', 'transaction', 'subscription', 'nothing'];
    return [...gateway.sessions(), ...subscriptions.list()]
      .sort((a, b) => order.indexOf(a.doing) - order.indexOf(b.doing))
      .slice(0, MAX_SESSIONS);
  }

  async kill(id: number, by = HERE): Promise<{ readonly ended: Killed }> {
    const { gateway, subscriptions } = this.#modules;
    const ended = subscriptions.kill(id) ? 'subscription' : gateway.interrupt(id);
    if (ended === 'statement' || ended === 'transaction' || ended === 'subscription') {
      this.#modules.resources.access.audit.record('client interrupted', {
        name: by,
        connection: id,
        ended,
      });
    }
    return { ended };
  }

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
    by = HERE,
  ): Promise<{ readonly problem: string | undefined }> {
    const problem = this.#modules.settings.change(name, value);
    if (problem === undefined) this.#deps.logger.info({ by, name, value }, 'a setting was changed');
    return { problem };
  }

  async databases(): Promise<DatabaseStatus[]> {
    const { gateway } = this.#modules;
    const { machine } = this.#modules.replication;
    return Array.from(machine.visibleReplicas(), ([name, replica]) => ({
      ...gateway.shared.useOf(replica),
      name: textOfName(name),
      sizeBytes: replica.database.committedPageCount * PAGE_BYTES,
      conflicts: Array.from(gateway.shared.databaseOf(replica).conflicts, ([table, count]) => ({
        table,
        count,
      })),
    }));
  }

  async #healthOf(node: RaftThreadStatus): Promise<Health> {
    const { gateway } = this.#modules;
    const { identity } = this.#modules.resources;
    const { machine, raft } = this.#modules.replication;
    const { latest: transition } = raft.consensus;
    const { servers } = transition.configuration;
    const isSpare = servers.find(({ id }) => id === identity.id)?.role === 'spare';
    // The leader does not talk to spares. They ask the voters.
    const leader =
      transition.leader ?? (isSpare ? await gateway.shared.cluster.findLeader() : undefined);
    return healthOf({
      transition,
      leader,
      raft: node.raft,
      noLeaderBecause: this.#noLeaderBecause(node),
      stoppedBecause: machine.stopped,
      restoring: machine.restoring,
      appliedIndex: machine.appliedIndex,
    });
  }

  async #statusOf(node: RaftThreadStatus): Promise<Status> {
    const { config } = this.#deps;
    const { directory, disk, identity, listener, protection, tls } = this.#modules.resources;
    const { machine, raft, scrub } = this.#modules.replication;
    const { archive, gateway, sql } = this.#modules;
    const setAside = await asideFolders(directory.path);
    const { latest: transition } = raft.consensus;
    const { id, address } = identity;
    const { servers } = transition.configuration;
    const members = serverStatuses(id, node, memberLogs(config, node));
    return {
      version: this.#deps.version,
      processId: process.pid,
      uptimeMs: Math.round(performance.now() - this.#startedAt),
      id,
      address,
      listen: config.listen ?? address,
      protection,
      tls: tls?.status(),
      dataDir: directory.path,
      engine: sql.engine.build,
      disk: disk.backend,
      diskReason: disk.reason,
      lacksSpace: transition.lacksSpace === true,
      state: transition.state,
      role: servers.find((server) => server.id === id)?.role,
      isWitness: config.witness,
      term: transition.term,
      leader: transition.leader,
      ready: transition.ready,
      noLeaderBecause: this.#noLeaderBecause(node),
      stoppedBecause: machine.stopped,
      setAside: setAside.map(({ at, path, server, why }) => ({ path, server, at, why })),
      lastIndex: node.raft?.lastIndex ?? 0,
      commitIndex: node.raft?.commitIndex ?? 0,
      appliedIndex: machine.appliedIndex,
      snapshotIndex: node.raft?.snapshotIndex ?? 0,
      archive: archive(),
      scrub: scrub.status,
      connections: listener.connectionCount,
      databases: [...machine.visibleReplicas().keys()].map(textOfName),
      longestTurns: { main: this.#turns.longest, raft: node.longestTurn },
      statements: gateway.runningStatements().slice(0, 100),
      servers: members,
      toleratedFailures: transition.state === 'leader' ? toleratedFailures(members) : undefined,
    };
  }
}
