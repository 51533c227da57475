import type { Socket } from 'node:net';
import { availableParallelism } from 'node:os';
import type { MessagePort } from 'node:worker_threads';
import type { Trace } from '../base/trace.ts';
import { ownAddress } from '../cluster/forming/own-entry.ts';
import { clusterView } from '../cluster/members/cluster-view.ts';
import { handOver } from '../cluster/members/handover.ts';
import { LeaderDuties } from '../cluster/members/leader-duties.ts';
import { PlaceInCluster } from '../cluster/members/place-in-cluster.ts';
import { contradictionText, leastLastTerm, markContradiction } from '../cluster/members/renew.ts';
import { introductionIn } from '../cluster/peers/introduction.ts';
import { RaftThread } from '../cluster/raft-thread/raft-thread.ts';
import { BusyPoll } from '../frontends/dqlite/busy-poll.ts';
import { ClientConnections } from '../frontends/dqlite/client-connections.ts';
import { ownApplication } from '../frontends/dqlite/client-origin.ts';
import { acceptHttp, type HttpPortDependencies } from '../frontends/dqlite/http-port.ts';
import { Listener } from '../frontends/dqlite/listener.ts';
import type { HttpServer } from '../frontends/http/http-server.ts';
import { LazyHttpServer } from '../frontends/http/lazy-http-server.ts';
import { Gateway } from '../gateway/gateway.ts';
import { Subscriptions } from '../live/subscriptions.ts';
import { loadNativeAddon } from '../native/addon.ts';
import type { ArchiveThread } from '../operations/backup/archive-thread.ts';
import { serveControl } from '../operations/observe/control.ts';
import { LiveSettings } from '../operations/observe/live-settings.ts';
import type { ServerLog } from '../operations/observe/server-log.ts';
import { SlowStatements } from '../operations/observe/slow-statements.ts';
import type { Status } from '../operations/observe/status.ts';
import { openTrace } from '../operations/observe/trace-writer.ts';
import { seldom } from '../operations/observe/warnings.ts';
import type { Config } from '../operations/settings/config.ts';
import type { Transition } from '../raft/events.ts';
import { SqlStateMachine } from '../replica/state-machine.ts';
import { keepCompiledCode } from '../runtime/process/compiled-code.ts';
import { setHeapOptions } from '../runtime/process/heap-options.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { clientReading } from '../runtime/sockets/batch-reads.ts';
import { ClientAccess } from '../security/access/client-access.ts';
import { Invitations } from '../security/certificates/invitations.ts';
import { timed } from '../storage/checkpoint/disk-speed.ts';
import { openPageFile } from '../storage/checkpoint/open-page-file.ts';
import { DataDirectory } from '../storage/directory/directory.ts';
import { type OpenedDisk, openDiskFor } from '../storage/disk/open-disk.ts';
import type { PageStore } from '../vfs/page-store.ts';
import { type AfterStart, afterStart } from './after-start.ts';
import { ClusterEntry } from './cluster-entry.ts';
import { createPageStore } from './create-page-store.ts';
import {
  busyPollLimitMs,
  machineLimits,
  peerTlsOptions,
  raftThreadOptions,
  sessionLimits,
} from './daemon-options.ts';
import { type OpenedPort, openPort } from './open-port.ts';
import { ServerOperations } from './server-operations.ts';
import { archiveChannel, startArchive } from './start-archive.ts';
import { type StartedSql, startSql } from './start-sql.ts';

/** The parts that `Daemon.start` needs. */
export interface DaemonDependencies {
  readonly config: Config;
  readonly logger: ServerLog;
  readonly version: string;
  /** Called when the disk, the databases or the Raft thread have failed. It must end the process, or the thread of the server. */
  readonly fatal: (error: unknown) => void;
  /** Called when a server without data waits for the other servers of --cluster, and when the reason changes. */
  readonly onWaiting?: ((because: string) => void) | undefined;
  /** Called when the leader, the members or the place of this server have changed. */
  readonly onTransition?: (transition: Transition) => void;
  /** Called when this server serves nothing any more, because a leader has another history. Its next start gets the data anew. */
  readonly onContradiction?: () => void;
  /** The server is a part of an application: it never ends the process. */
  readonly isEmbedded?: boolean;
}

/**
 * One server. This class builds all parts of the server and connects them, so read this file first.
 *
 * The bytes of a client go from `Listener` through `ClientConnection` to a session of the `Gateway`. A write goes from the
 * session to `SqlStateMachine`, which proposes it to Raft. Raft runs on a thread of its own (`RaftThread`). When the write
 * is committed, Raft gives it back to `SqlStateMachine`, and the session answers the client.
 */
export class Daemon {
  readonly #deps: DaemonDependencies;
  readonly #built: Built;
  readonly #gateway: Gateway;
  readonly #connections: ClientConnections;
  readonly #duties: LeaderDuties;
  readonly #http: LazyHttpServer;
  readonly #operations: ServerOperations;
  readonly #subscriptions: Subscriptions;
  readonly #invitations = new Invitations(nodeClock);
  readonly #stopping = new AbortController();
  #control: { close(): void } | undefined;
  #archive: ArchiveThread | undefined;

  /**
   * Starts a server. Resolves when it has read its log, restored its databases, and serves clients. Then a server that joins
   * a cluster is a member of it, and a server that is the only voter leads.
   * @throws UsageError, StartFailure, or an error of the storage
   */
  static async start(deps: DaemonDependencies): Promise<Daemon> {
    const { logger, onWaiting, version } = deps;
    const config = { ...deps.config, address: await ownAddress(deps.config) };
    const access = await ClientAccess.open(config, logger);
    const directory = await DataDirectory.open(config.dataDir);
    const listening = { lockout: access.lockout, logger, maxConnections: config.maxConnections };
    const [listener, httpListener] = [new Listener(listening), new Listener(listening)];
    const store = createPageStore(config, directory.path, deps.fatal);
    let raft: RaftThread | undefined;
    try {
      const disk = await openDiskFor(directory.path, config.diskBackend);
      logger.info(
        { backend: disk.backend, reason: disk.reason },
        'the log is written with this backend',
      );
      const storage = { access, config, directory, disk: disk.disk, listener, logger, onWaiting };
      const port = await openPort(storage);
      const { identity, tls } = port;
      const log = archiveChannel(config);
      // The Raft thread opens a disk of its own, and must not choose a back end that has failed here.
      const diskBackend = disk.backend === 'node' ? 'node' : config.diskBackend;
      const raftOptions = raftThreadOptions({ ...config, diskBackend }, identity, directory.path, {
        isEmbedded: deps.isEmbedded,
        log: log?.port1,
        tls: peerTlsOptions(tls, access),
        leastLastTerm: await leastLastTerm(directory),
      });
      const trace = openTrace(raftOptions.trace);
      const machine = new SqlStateMachine({
        clock: nodeClock,
        store,
        openPageFile: async (path) => ({
          ...timed(await openPageFile(disk.disk, directory.path, path, deps.fatal), nodeClock),
          rescue: (checksum) => raft?.rescue(checksum),
        }),
        limits: machineLimits(config),
        // The server keeps running: it still votes and keeps the log, which the other servers may need.
        onStopped: (reason) => logger.error({ reason }, 'this server serves no databases any more'),
        onDeleted: () => raft?.wantSnapshot(),
        wallClockMs: () => Date.now(),
        trace: trace.sql,
      });
      const place = new PlaceInCluster(identity, directory, logger);
      let hasWithdrawn = false;
      raft = new RaftThread(raftOptions, {
        machine,
        onTransition: (transition) => {
          place.changed(transition);
          deps.onTransition?.(transition);
          const { contradiction } = transition;
          if (contradiction === undefined || hasWithdrawn) return;
          hasWithdrawn = true;
          machine.stop(contradictionText(contradiction));
          markContradiction(directory, contradiction).then(deps.onContradiction, deps.fatal);
        },
        logger,
        fatal: deps.fatal,
      });
      machine.proposeTo(raft.proposer);
      const entry = await ClusterEntry.prepare({ ...storage, ...port, raft, place, version });
      // Meanwhile the Raft thread loads its log.
      const sql = startSql(config, { ...deps, directory: directory.path, store });
      await entry.loaded;
      const built = {
        ...port,
        access,
        directory,
        disk,
        listener,
        httpListener,
        entry,
        ...sql,
        store,
        machine,
        place,
        raft,
        trace,
        log: log?.port2,
      };
      const daemon = new Daemon({ ...deps, config }, built);
      await daemon.#serve();
      void daemon.#prepareForRequests();
      return daemon;
    } catch (error) {
      for (const open of [listener, httpListener]) {
        open.stopAccepting();
        await open.closeConnections();
      }
      await raft?.stop();
      store.memory.filed?.closeAtEnd();
      access.close();
      await directory.close();
      throw error;
    }
  }

  private constructor(deps: DaemonDependencies, built: Built) {
    this.#deps = deps;
    this.#built = built;
    const { config, logger } = deps;
    const { access, createEngine, dial, engine, identity, machine, raft, tls, trace } = built;
    const limits = sessionLimits(config);
    const slowStatements = new SlowStatements();
    this.#gateway = new Gateway({
      machine,
      consensus: raft.consensus,
      clock: nodeClock,
      limits,
      engine,
      // No data is lost: the pages of the databases are in the PageStore, and not in SQLite.
      replaceEngine: async (cause) => {
        logger.error({ err: cause }, 'SQLite failed and is started again');
        return createEngine();
      },
      server: { id: identity.id, failureDomain: config.failureDomain },
      cluster: clusterView({
        config,
        self: identity.id,
        raft,
        dial,
        signal: this.#stopping.signal,
        report: async (proposal) =>
          this.#duties.comparison.addTo(await built.entry.report(proposal)),
      }),
      onAudit: access.onAudit,
      identify: access.identifyUser,
      logIn: access.logIn,
      identifyGrant: access.identifyGrant,
      longWork: built.longWork,
      onSlowStatement: (statement) => {
        slowStatements.add(statement);
        logger.warn({ ...statement }, 'slow statement');
      },
      onTableRebuilt: (database, table) =>
        logger.warn(
          { database, table },
          'a table is being rebuilt: DROP TABLE ran no actions of foreign keys',
        ),
      onClientMemoryFull: seldom((heldBytes) =>
        logger.warn({ heldBytes }, 'the memory for clients is used up: see --max-client-memory'),
      ),
      trace,
      sqlThreads: config.sqlThreads > 0 ? built.sqlThreads : undefined,
    });
    this.#connections = new ClientConnections({
      gateway: this.#gateway,
      identify: (origin) => access.identify(origin),
      hasUsers: access.takesLogins,
      adoptPeer: (socket, peer, rest, origin) => {
        access.watchServer(socket, origin);
        const hosts = access.isRestricted ? origin.tls?.certificate?.hosts : undefined;
        raft.adoptPeer(socket, introductionIn(peer, hosts), rest);
      },
      tls,
      maxHandshakes: config.maxHandshakes,
      audit: access.audit,
      adoptTls: (socket, first) => raft.adoptTls(socket, first),
      onHttp: config.httpOnMainPort
        ? (socket, origin) => this.#http.accept(socket, origin)
        : undefined,
      replaced: (...connections) => built.listener.add(...connections),
      startReading: clientReading(loadNativeAddon().addon),
      busyPoll: new BusyPoll({
        clock: nodeClock,
        limitMs: busyPollLimitMs(config, availableParallelism()),
        othersWork: () => machine.committing,
      }),
      logger,
    });
    let lastSubscription = 1_000_000_000;
    this.#subscriptions = new Subscriptions({
      limit: config.maxSubscriptions,
      nextId: () => ++lastSubscription,
      shared: this.#gateway.shared,
    });
    this.#operations = new ServerOperations({
      ...built,
      ...deps,
      gateway: this.#gateway,
      invitations: this.#invitations,
      settings: new LiveSettings(config, limits, (level) => {
        logger.setLevel(level);
        raft.setLogLevel(level);
      }),
      slowStatements,
      subscriptions: this.#subscriptions,
      archive: () => this.#archive?.status,
      scrub: () => this.#duties.scrub.status,
    });
    this.#http = new LazyHttpServer(() => this.#loadHttp(), logger);
    this.#duties = new LeaderDuties({
      config,
      self: identity.id,
      raft,
      describeSelf: () => ({
        failureDomain: config.failureDomain,
        weight: this.#gateway.shared.weight,
      }),
      dial,
      logger,
      machine,
      directory: built.directory,
      store: built.store,
      fatal: deps.fatal,
    });
  }

  /** The address at which clients and other servers reach this server. */
  get address(): string {
    return this.#built.identity.address;
  }

  /** Where the console is. Undefined: this server speaks no HTTP. */
  get consoleUrl(): string | undefined {
    const { http, httpOnMainPort } = this.#deps.config;
    const address = httpOnMainPort ? this.address : http;
    const scheme = (httpOnMainPort ? this.#built.tls : this.#built.httpTls) ? 'https' : 'http';
    // An abstract unix socket has no URL.
    return address?.startsWith('@') === false ? `${scheme}://${address}/` : undefined;
  }

  /** Serves the application that has started this server in itself. */
  acceptApplication(socket: Socket): void {
    this.#built.listener.add(this.#connections.accept(socket, ownApplication));
  }

  /** The state of this server, as `dqlited status` shows it. */
  status(): Promise<Status> {
    return this.#operations.status();
  }

  /** Reads the certificates and the access file again. */
  async reload(): Promise<void> {
    const { access, httpTls, tls } = this.#built;
    await Promise.all([access.reload(), tls?.reload(), httpTls?.reload()]);
  }

  /**
   * Stops the server: hands leadership and vote to other servers, answers the requests that are under way, and closes all
   * connections, the log and the data directory. Clients are waited for no longer than --stop-timeout.
   */
  async stop(): Promise<void> {
    const { config, logger } = this.#deps;
    const { dial, directory, httpListener, identity, listener, place, raft, tls } = this.#built;
    this.#stopping.abort();
    this.#duties.stop();
    this.#subscriptions.stop();
    const deadline = performance.now() + config.stopTimeout;
    const { consensus } = raft;
    // The listener still accepts connections: the next leader may have to connect to this server to win its election.
    const hasOthers = await handOver({ config, self: identity.id, consensus, place, dial, logger });
    listener.stopAccepting();
    httpListener.stopAccepting();
    // This server now tells its clients which server leads, and they go there. If it closed their connections, they would
    // not know whether their requests were executed.
    if (hasOthers) await this.#connections.untilQuiet(deadline);
    await this.#connections.finishRequests(deadline);
    await this.#http.finishRequests(deadline);
    this.#control?.close();
    this.#invitations.close();
    this.#operations.close();
    this.#built.access.close();
    this.#built.sqlThreads.close();
    tls?.close();
    this.#built.httpTls?.close();
    await Promise.all([listener.closeConnections(), httpListener.closeConnections()]);
    await this.#archive?.stop();
    await raft.stop();
    this.#built.store.memory.filed?.closeAtEnd();
    await place.written();
    await directory.close();
  }

  async #serve(): Promise<void> {
    const { config, logger } = this.#deps;
    const { access, dial, directory, entry, httpListener, listener, place, raft, tls } =
      this.#built;
    const { identity } = this.#built;
    const onHttp: HttpPortDependencies['onHttp'] = (...connection) =>
      this.#http.accept(...connection);
    const httpPort = {
      acceptor: this.#built.httpTls ?? tls?.acceptor,
      audit: access.audit,
      onHttp,
    };
    httpListener.onConnection = (socket) => acceptHttp(socket, httpPort);
    listener.onConnection = (socket) => this.#connections.accept(socket);
    await listener.open(config.listen ?? identity.address);
    if (config.http !== undefined) await httpListener.open(config.http);
    this.#control = await serveControl(directory.path, this.#operations, logger);
    const tellRaft = (): void => {
      const peerTls = peerTlsOptions(tls, access);
      if (peerTls !== undefined) raft.useTls(peerTls);
    };
    access.onChange = tellRaft;
    access.lockout.memberAddresses = () =>
      raft.consensus.latest.configuration.servers.map(({ address }) => address);
    if (tls !== undefined) tls.onChange = tellRaft;
    place.onChange = () => this.#duties.placeChanged();
    this.#duties.start();
    await entry.enter(this.#stopping.signal);
    await place.untilSettled();
    this.#archive = startArchive({
      machine: this.#built.machine,
      config,
      identity,
      cluster: entry.cluster,
      log: this.#built.log,
      logger,
      consensus: raft.consensus,
      dial,
      signal: this.#stopping.signal,
    });
  }

  /** Does what makes later requests faster. */
  async #prepareForRequests(): Promise<void> {
    const { config, isEmbedded } = this.#deps;
    const { place, practise, raft } = this.#built;
    const steps: AfterStart[] = [];
    // The processors of an embedded server belong to the application, or to its tests.
    // A witness serves no requests, and has to save memory.
    const isAlone = isEmbedded !== true && !config.witness;
    if (isAlone) steps.push(() => raft.keepCompiledCode(), keepCompiledCode, practise);
    if (config.httpOnMainPort || config.http !== undefined) steps.push(() => this.#http.load());
    // Now the HTTP server is there, too.
    if (isAlone) steps.push(keepCompiledCode, setHeapOptions);
    await afterStart(place, this.#stopping.signal, steps);
  }

  async #loadHttp(): Promise<HttpServer> {
    const { config, logger } = this.#deps;
    const { createHttpServer } = await import('../frontends/http/create-http-server.ts');
    await this.#operations.loadMetrics();
    const { access, dial } = this.#built;
    const server = {
      access,
      config,
      dial,
      gateway: this.#gateway,
      logger,
      operations: this.#operations,
      invitations: this.#invitations,
      subscriptions: this.#subscriptions,
      version: this.#deps.version,
    };
    return createHttpServer({ server, address: this.address });
  }
}

/** What `Daemon.start` has built. */
interface Built extends OpenedPort, StartedSql {
  readonly entry: ClusterEntry;
  readonly access: ClientAccess;
  readonly directory: DataDirectory;
  readonly disk: OpenedDisk;
  readonly listener: Listener;
  /** Listens on the address of --http, if there is one. */
  readonly httpListener: Listener;
  readonly store: PageStore;
  readonly machine: SqlStateMachine;
  readonly place: PlaceInCluster;
  readonly raft: RaftThread;
  readonly trace: Trace;
  /** The way to the committed log, for the archive. Undefined: there is none. */
  readonly log: MessagePort | undefined;
}
