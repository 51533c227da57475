import type { Socket } from 'node:net';
import { availableParallelism } from 'node:os';
import { errorTable } from '../base/errors.ts';
import type { Subscriptions } from '../changes/live/subscriptions.ts';
import { introductionIn } from '../cluster/peers/introduction.ts';
import { BusyPoll } from '../frontends/dqlite/busy-poll.ts';
import { ClientConnections } from '../frontends/dqlite/client-connections.ts';
import { ownApplication } from '../frontends/dqlite/client-origin.ts';
import { acceptHttp, type HttpPortDependencies } from '../frontends/dqlite/http-port.ts';
import type { HttpServer } from '../frontends/http/http-server.ts';
import { LazyHttpServer } from '../frontends/http/lazy-http-server.ts';
import { RelayedSessions } from '../frontends/relay/relayed-sessions.ts';
import type { Gateway } from '../gateway/gateway.ts';
import { serveControl } from '../observe/control.ts';
import { loadNativeAddon } from '../runtime/native/addon.ts';
import { holdCode } from '../runtime/process/compiled-code.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { clientReading } from '../runtime/sockets/client-reading.ts';
import { probeSockets } from '../runtime/sockets/probes.ts';
import type { StartReading } from '../runtime/sockets/reading.ts';
import type { Invitations } from '../security/certificates/invitations.ts';
import { electionTimeoutMs } from '../settings/config.ts';
import { freeSpaceOf } from '../storage/disk/free-space.ts';
import { NodeScratchFile } from '../storage/disk/scratch-file.ts';
import { failedAt } from '../wire/dialing/dial-error.ts';
import type { Dial } from '../wire/socket.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import { busyPollLimitMs } from './daemon-options.ts';
import type { Replication } from './replication.ts';
import type { Resources } from './resources.ts';
import type { ServerOperations } from './server-operations.ts';

/** The modules that the front ends call into. */
interface FrontEndModules {
  readonly resources: Resources;
  readonly replication: Replication;
  readonly gateway: Gateway;
  readonly operations: ServerOperations;
  readonly invitations: Invitations;
  readonly subscriptions: Subscriptions;
}

/** The entry points of a server: the dqlite protocol, HTTP and the control socket. */
export class FrontEnds {
  readonly #deps: DaemonDependencies;
  readonly #modules: FrontEndModules;
  readonly #connections: ClientConnections;
  readonly #http: LazyHttpServer;
  readonly #startReading: StartReading;
  #control: { close(): void } | undefined;

  constructor(deps: DaemonDependencies, modules: FrontEndModules) {
    this.#deps = deps;
    this.#modules = modules;
    const { config, logger } = deps;
    const { access, listener, tls } = modules.resources;
    const { machine, names, raft } = modules.replication;
    this.#startReading = clientReading(loadNativeAddon().addon);
    this.#http = new LazyHttpServer(() => this.#createHttp(), logger);
    this.#connections = new ClientConnections({
      gateway: modules.gateway,
      identify: (origin) => access.identify(origin),
      identifyRelayed: (client) => access.identifyRelayed(client, tls?.required === true),
      relayedSessions: new RelayedSessions(
        modules.gateway.shared.cluster,
        electionTimeoutMs(config),
      ),
      dial: dialForClients(modules.resources),
      hasUsers: access.takesLogins,
      adoptPeer: (socket, peer, rest, origin) => {
        access.watchServer(socket, origin);
        const hosts = access.isRestricted ? origin.tls?.certificate?.hosts : undefined;
        names.refresh();
        raft.adoptPeer(socket, introductionIn(peer, hosts), rest);
      },
      tls,
      maxHandshakes: config.maxHandshakes,
      audit: access.audit,
      adoptTls: (socket, first) => {
        names.refresh();
        return raft.adoptTls(socket, first);
      },
      onHttp: config.httpOnMainPort ? this.#http.accept : undefined,
      replaced: (...connections) => listener.add(...connections),
      startReading: this.#startReading,
      busyPoll: new BusyPoll({
        clock: nodeClock,
        limitMs: busyPollLimitMs(config, availableParallelism()),
        hasBackgroundWork: () => machine.committing,
      }),
      logger,
    });
  }

  /** The URL of the console, or undefined if HTTP is disabled. */
  get consoleUrl(): string | undefined {
    const { http, httpOnMainPort } = this.#deps.config;
    const { httpTls, identity, tls } = this.#modules.resources;
    const address = httpOnMainPort ? identity.address : http;
    const scheme = (httpOnMainPort ? tls : httpTls) ? 'https' : 'http';
    // An abstract unix socket has no URL.
    return address?.startsWith('@') === false ? `${scheme}://${address}/` : undefined;
  }

  /**
   * Starts accepting connections.
   * @throws StartFailure
   */
  async serve(): Promise<void> {
    const { logger } = this.#deps;
    const { operations, resources } = this.#modules;
    const { access, directory, httpListen, httpListener, httpTls, listen, listener, tls } =
      resources;
    await probeSockets(loadNativeAddon().addon, this.#startReading, (tls ?? httpTls) !== undefined);
    await listener.serve(listen, (socket, origin) => this.#connections.accept(socket, origin));
    if (httpListen !== undefined) {
      const port: HttpPortDependencies = {
        acceptor: httpTls ?? tls?.acceptor,
        audit: access.audit,
        onHttp: this.#http.accept,
        replaced: (...connections) => httpListener.add(...connections),
        startReading: this.#startReading,
      };
      await httpListener.serve(httpListen, (socket, origin) => acceptHttp(socket, origin, port));
    }
    this.#control = await serveControl(directory.path, operations, logger);
  }

  /** Accepts a connection from the application in which this server is embedded. */
  acceptApplication(socket: Socket): void {
    this.#modules.resources.listener.add(this.#connections.accept(socket, ownApplication));
  }

  /**
   * Loads the HTTP server if it has a port of its own, or if its code might be gone later. Otherwise,
   * the first client loads it, which saves memory on servers that never see one.
   */
  async loadHttp(): Promise<void> {
    const { http, httpOnMainPort } = this.#deps.config;
    if (http !== undefined || (httpOnMainPort && !holdCode())) await this.#http.load();
    else if (httpOnMainPort) this.#deps.logger.debug({}, 'HTTP is loaded on demand');
  }

  /**
   * Tells HTTP clients not to reuse their connections. Call it first when stopping, or a steady
   * stream of requests would keep the server busy until the deadline.
   */
  stopKeepAlive(): void {
    this.#http.stopKeepAlive();
  }

  /**
   * Stops accepting connections and drains the requests in flight.
   * @param hasSuccessor whether another server has taken over as leader, so that clients can move
   * to it
   * @param deadline a `performance.now` timestamp
   */
  async finishRequests(hasSuccessor: boolean, deadline: number): Promise<void> {
    const { httpListener, listener } = this.#modules.resources;
    listener.stopAccepting();
    httpListener.stopAccepting();
    // Their clients could keep the sessions busy, and should now reconnect to another server.
    this.#http.closeWebSockets(deadline);
    // Give clients time to be redirected to the new leader. If their connections were simply
    // closed, they wouldn't know whether their requests had been executed.
    if (this.#connections.dismissRelays() || hasSuccessor)
      await this.#connections.untilQuiet(deadline);
    await this.#connections.finishRequests(deadline);
    await this.#http.finishRequests(deadline);
    this.#control?.close();
  }

  async #createHttp(): Promise<HttpServer> {
    const { config, logger, version } = this.#deps;
    const { gateway, invitations, operations, resources, subscriptions } = this.#modules;
    const { access, identity, tls } = resources;
    const { createHttpServer } = await import('../frontends/http/create-http-server.ts');
    await operations.loadMetrics();
    const server = {
      access,
      config,
      dial: dialForClients(resources),
      credentials: () => tls?.credentials,
      gateway,
      feeds: this.#modules.replication.feeds,
      revisions: this.#modules.replication.revisions,
      logger,
      operations,
      invitations,
      spool: {
        openFile: () => new NodeScratchFile(config.dataDir),
        freeBytes: config.maxTemporarySize,
        freeDiskBytes: () => freeSpaceOf(config.dataDir)?.freeBytes ?? 0,
        freeMemoryBytes: config.maxMessageSize,
      },
      subscriptions,
      version,
    };
    const requiresTls = tls?.required === true;
    return createHttpServer({ server, address: identity.address, requiresTls });
  }
}

/** Returns the dialer for forwarding, with which even one client can open many connections. */
function dialForClients({ descriptors, memberDial: dial }: Resources): Dial {
  const limited: Dial = async (endpoint, options) => {
    if (descriptors.admitsForwarding()) return dial(endpoint, options);
    throw failedAt('connection', new Error(errorTable.noDescriptors.message));
  };
  return Object.assign(limited, { ...dial });
}
