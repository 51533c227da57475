import { DqliteError } from '../base/errors.ts';
import { noTrace, type Trace } from '../base/trace.ts';
import type { LeadershipListener } from '../replica/leadership.ts';
import type { Engine } from '../sql/engine.ts';
import type { Identity } from './access/access.ts';
import type { Output } from './ports/output.ts';
import type { Interruption, RunningStatement, SessionStatus } from './ports/session-status.ts';
import { RequestLoop } from './request-loop.ts';
import { coreHandlers, type FeatureHandlers, type Handlers } from './requests/handlers.ts';
import { blockersOf } from './sessions/blockers.ts';
import { ClientMemory } from './sessions/client-memory.ts';
import {
  ConnectionLimits,
  type ConnectionPurpose,
  type Place,
} from './sessions/connection-limits.ts';
import { EngineInUse } from './sessions/engine-in-use.ts';
import { RequestTrace } from './sessions/request-trace.ts';
import type { Session } from './sessions/session.ts';
import { Shared, type SharedDependencies } from './sessions/shared.ts';

export interface GatewayDependencies
  extends Omit<SharedDependencies, 'engine' | 'clientMemory' | 'endSessionsOn'> {
  /** Returns the number of clients for which the process has file descriptors. */
  readonly maxSockets?: () => number;
  readonly engine: Engine;
  /**
   * Creates a new SQLite engine after the current one has failed with `cause`. The promise must not
   * reject, because the server cannot run without an engine.
   */
  readonly replaceEngine: (cause: unknown) => Promise<Engine>;
  /**
   * Called when all clients together exceed `limits.maxClientMemoryBytes`, and the client that
   * holds the most memory is forced to free it. `heldBytes` is the amount that this client held.
   */
  readonly onClientMemoryFull: (heldBytes: number) => void;
  /**
   * The memory within which large requests and results take turns. Undefined if the server has no
   * memory limit, in which case they don't wait. See `ClientMemory`.
   */
  readonly clientPacingBytes?: number | undefined;
  /** A request without a handler is rejected as unrecognized. */
  readonly handlers?: Partial<FeatureHandlers>;
  readonly trace?: Trace;
}

/** Manages all client sessions on this server. */
export class Gateway implements LeadershipListener {
  readonly shared: Shared;
  readonly connections: ConnectionLimits;
  readonly #sessions = new Set<Session>();
  /** The request loop of each connected client, keyed by connection id. */
  readonly #loops = new Map<number, RequestLoop>();
  /** The places of the remote sessions that have opened a database or are relayed. */
  readonly #places = new Map<Session, Place>();
  readonly #handlers: Partial<Handlers>;
  readonly #trace: Trace;
  #lastConnection = 0;

  constructor(deps: GatewayDependencies) {
    const { clock, limits, onClientMemoryFull } = deps;
    this.shared = new Shared({
      ...deps,
      engine: new EngineInUse(deps.engine, deps.replaceEngine, () => {
        for (const session of this.#sessions) session.engineLost();
        this.shared.connectionPool.abandon();
      }),
      endSessionsOn: (database, reason) => {
        for (const session of this.#sessions)
          if (session.open?.name === database) session.end(reason);
      },
      clientMemory: new ClientMemory(
        limits.maxClientMemoryBytes,
        clock,
        this.#sessions,
        onClientMemoryFull,
        deps.clientPacingBytes,
      ),
    });
    this.connections = new ConnectionLimits(deps.machine, limits.maxSessions, deps.maxSockets);
    this.#handlers = { ...coreHandlers, ...deps.handlers };
    this.#trace = deps.trace ?? noTrace;
    deps.machine.listen(this);
    // A subscriber runs in the middle of a batch of entries, where no database may be closed.
    deps.machine.commits.subscribe({
      committed: ({ database: { name } }) => {
        if (deps.machine.replicas.get(name)?.replicated === false)
          clock.nextTurn(() => this.#closeOutdated(name));
      },
      replaced: () => clock.nextTurn(() => this.#closeOutdated()),
    });
  }

  get sessionCount(): number {
    return this.#sessions.size;
  }

  /** The number of sessions with a request in flight. */
  get busySessionCount(): number {
    let count = 0;
    for (const session of this.#sessions) if (session.task.busy) count++;
    return count;
  }

  /** Returns the SQL requests in flight, oldest first. */
  runningStatements(): RunningStatement[] {
    const statements: RunningStatement[] = [];
    for (const [id, { statement }] of this.#loops) {
      if (statement !== undefined) statements.push({ id, ...statement });
    }
    return statements.sort((a, b) => b.forMs - a.forMs);
  }

  /** Returns the status of every connected client. */
  sessions(): SessionStatus[] {
    const loops = [...this.#loops];
    const blockers = blockersOf(loops.map(([id, { session }]) => [id, session.open]));
    return loops.map(([id, loop]) => ({ id, ...loop.status, blockedBy: blockers.get(id) }));
  }

  /**
   * Interrupts a client's running statement on behalf of an operator, or rolls back its open
   * transaction if no statement is running.
   */
  interrupt(connection: number): Interruption {
    return this.#loops.get(connection)?.session.interrupt() ?? 'gone';
  }

  /** See `Session.enforceAccess`. */
  enforceAccess(): void {
    for (const session of this.#sessions) session.enforceAccess();
  }

  /** Allocates a connection id. Operators use these ids to refer to clients. */
  nextConnectionId(): number {
    return ++this.#lastConnection;
  }

  /**
   * Starts serving a newly connected client. Each of its requests is authorized against `identity`.
   */
  accept(output: Output, identity: Identity): RequestLoop {
    const connection = this.nextConnectionId();
    const events = {
      admit: (session: Session, use: ConnectionPurpose) => this.#admit(session, use),
      setParked: (session: Session, isParked: boolean) => this.#setParked(session, isParked),
      ended: (session: Session) => this.#forget(session, connection),
    };
    const client = { output, identity };
    const loop = new RequestLoop(
      this.shared,
      this.#handlers,
      client,
      events,
      this.#traceOf(connection),
    );
    this.#sessions.add(loop.session);
    this.#loops.set(connection, loop);
    return loop;
  }

  leadershipReady(): void {
    this.followingEnded();
    this.shared.readyQueue.ready();
  }

  leadershipLost(): void {
    for (const session of this.#sessions) session.leadershipLost();
    this.shared.readyQueue.leadershipLost();
  }

  followingEnded(): void {
    for (const session of this.#sessions) session.followingEnded();
  }

  transition(): void {
    this.shared.leaderMonitor.changed();
    this.shared.readyQueue.changed();
  }

  /** Closes the idle connections of a dropped database, or of all that a snapshot has replaced. */
  #closeOutdated(name?: string): void {
    for (const session of this.#sessions) session.closeIfOutdated();
    this.shared.connectionPool.closeOutdated();
    this.shared.sqlThreads.closeIdle(name);
  }

  #admit(session: Session, use: ConnectionPurpose): void {
    const { isInProcess, refusal } = session.output;
    if (refusal !== undefined) throw DqliteError.of(refusal);
    if (isInProcess) return;
    this.#places.set(session, this.connections.take(use, this.#places.get(session)));
  }

  #setParked(session: Session, isParked: boolean): void {
    const place = this.#places.get(session);
    if (place === undefined) return;
    // A request may already be on its way, and this error tells its sender that it was not executed.
    const close = (): void => session.end(DqliteError.of('notLeader'));
    const hasState = session.open?.connection.hasTemporary === true;
    if (isParked) this.connections.park(place, { close, hasState });
    else this.connections.unpark(place);
  }

  #forget(session: Session, connection: number): void {
    this.#sessions.delete(session);
    this.#loops.delete(connection);
    this.connections.release(this.#places.get(session));
    this.#places.delete(session);
  }

  #traceOf(connection: number): RequestTrace | undefined {
    const trace = this.#trace;
    if (!(trace.requests || trace.sql || trace.parameters)) return undefined;
    const { clock, limits } = this.shared;
    return new RequestTrace({ trace, clock, connection, maxSqlBytes: limits.maxLoggedSqlBytes });
  }
}
