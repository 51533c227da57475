import type { Clock } from '../../src/base/clock.ts';
import { seededRandom } from '../../src/base/random.ts';
import type { Trace, TracePart } from '../../src/base/trace.ts';
import { noPiece } from '../../src/changes/feed/pieces.ts';
import { anybody, type Identity } from '../../src/gateway/access/access.ts';
import type { Grant } from '../../src/gateway/access/grant.ts';
import { Gateway, type GatewayDependencies } from '../../src/gateway/gateway.ts';
import type { ClusterView, Leader } from '../../src/gateway/ports/cluster-view.ts';
import { defaultSessionLimits, type SessionLimits } from '../../src/gateway/ports/limits.ts';
import type { Output } from '../../src/gateway/ports/output.ts';
import type { SlowStatement } from '../../src/gateway/ports/slow-statement.ts';
import type { RequestLoop } from '../../src/gateway/request-loop.ts';
import type { Configuration } from '../../src/protocol/log.ts';
import type { RequestOf } from '../../src/protocol/requests.ts';
import { decodeResponse, type MemberLog, type Response } from '../../src/protocol/responses.ts';
import { SqlStateMachine } from '../../src/replica/state-machine.ts';
import type { StateMachineLimits } from '../../src/replica/state-machine-dependencies.ts';
import { bridgeHandlers } from '../../src/run/server/handlers.ts';
import { PageServer } from '../../src/run/server/page-server.ts';
import { archiveHandlers } from '../../src/server/archive-requests.ts';
import { serveCompaction } from '../../src/server/compaction-request.ts';
import { serveFeedPiece } from '../../src/server/feed-request.ts';
import type { DropReport, Engine } from '../../src/sql/engine.ts';
import { ThreadPool } from '../../src/sql/thread/thread-pool.ts';
import { loadEngine } from '../../src/sql-loader/engine-loader.ts';
import { ServerStatistics } from '../../src/statistics/server-statistics.ts';
import { serveStatistics } from '../../src/statistics/statistics-request.ts';
import { usageHandlers } from '../../src/usage/usage-handlers.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { type ForeignEngines, usualEngine } from '../support/engines.ts';
import { FakeConsensus, selfId } from '../support/fake-consensus.ts';
import { inlineSqlThreads } from '../support/inline-sql-threads.ts';
import { plainReport } from '../support/plain-report.ts';
import { handshake, type Parameter, request } from '../support/wire.ts';

const makeEngine = loadEngine(usualEngine);
const makeOtherEngine = loadEngine('wa-sqlite');
/** An engine that checks after every step whether the statement must stop. */
const makeImpatientEngine = loadEngine(usualEngine, { stepsPerCheck: 1 });

// biome-ignore lint/style/noProcessEnv: chooses how the tests run, as SIM_SEEDS does
const movingByDefault = process.env.SQL_MOVES === 'all' ? 'all' : 'none';

/**
 * With `moving: 'some'`, a statement moves from the main thread to an SQL thread after `usualSteps`
 * steps on average. It never moves before `minSteps` steps, so that it has begun its transaction.
 */
const usualSteps = 100;
const minSteps = 3;

/**
 * Makes statements move to an SQL thread at random points. The seed is fixed, so tests are
 * reproducible.
 */
function moveAtRandom(limits: SessionLimits): void {
  const random = seededRandom(1);
  const next = () => (random.int(1, usualSteps) === 1 ? minSteps : Number.POSITIVE_INFINITY);
  Object.defineProperty(limits, 'minBudgetChecks', { get: next, configurable: true });
}

/** Limits under which every write runs on its session's own connection. */
export const ownWrites = { writesBeforeSharedConnection: Number.POSITIVE_INFINITY } as const;

export interface HarnessOptions {
  readonly limits?: Partial<SessionLimits>;
  readonly statisticsBytes?: number;
  readonly machineLimits?: Partial<StateMachineLimits>;
  readonly configuration?: Configuration;
  /** Wraps the engine, so that a test can count its calls or make them fail. */
  readonly wrapEngine?: (engine: Engine) => Engine;
  /** Foreign code for the SQL threads. See `foreignCode`. */
  readonly foreign?: ForeignEngines;
  /** The number of SQL threads. */
  readonly maxThreads?: number;
  readonly failureDomain?: bigint;
  /**
   * Returns the identity of a user on whose behalf another server is acting. This option and the
   * next two are passed on to the gateway (see `SharedDependencies`).
   */
  readonly identify?: (user: string) => Identity;
  readonly identifyGrant?: (grant: Grant) => Identity;
  readonly onSessionBug?: GatewayDependencies['onSessionBug'];
  /** Starts the server as a follower instead of a leader. */
  readonly following?: boolean;
  /**
   * Which statements move to an SQL thread:
   * - `all`: every statement that can, after its first step.
   * - `some`: each after a random number of steps, so most finish first.
   * - `long`: those that take more than 30 000 steps.
   * - `none`: none for its length, as with `--sql-threads 0`. Those that need a thread still move.
   *
   * The default comes from an environment variable, so that all tests can run both ways.
   */
  readonly moving?: 'all' | 'some' | 'long' | 'none';
  /** The latency of each message to or from an SQL thread. */
  readonly threadDelayMs?: number;
  /** See `inlineSqlThreads`. */
  readonly threadTickMs?: number;
  readonly clientPacingBytes?: number;
  /** If true, SQL threads run wa-sqlite instead of sqlite-wasm, the default build of SQLite. */
  readonly otherEngine?: boolean;
  /** The parts of the trace that `traced` collects. */
  readonly trace?: readonly TracePart[];
}

/**
 * A server without sockets, a disk or peers. SQLite and the sessions are real, and Raft is a fake
 * that the test controls.
 */
export class Harness {
  readonly clock = new VirtualClock();
  readonly store = new PageStore();
  readonly machine: SqlStateMachine;
  readonly consensus: FakeConsensus;
  readonly gateway: Gateway;
  readonly statistics: ServerStatistics;
  readonly pageServer: PageServer;
  readonly pool: ThreadPool;
  readonly stopped: string[] = [];
  readonly engineFailures: unknown[] = [];
  readonly dropReports: DropReport[] = [];
  readonly slowStatements: SlowStatement[] = [];
  /**
   * One entry for each time that the memory shared by all clients ran out. The entry is the number
   * of bytes held by the client that was forced to free its memory.
   */
  readonly memoryFull: number[] = [];
  /** The trace lines, such as `requests connection 1 request 1: …`. */
  readonly traced: string[] = [];
  /** The leader that the voters report when this server asks them. */
  leaderOfVoters: Leader | undefined;
  memberLogs: readonly MemberLog[] = [];
  /** The leader's response when this server, as a follower, asks for its latest entry. */
  askLeader: ClusterView['newestEntry'] = async () => this.machine.newestEntry;

  constructor(options: HarnessOptions = {}) {
    const trace = this.#trace(options.trace ?? []);
    this.machine = new SqlStateMachine({
      clock: this.clock,
      store: this.store,
      limits: {
        maxDatabases: 100,
        maxSpeculativeTransactions: 1000,
        maxSpeculativePages: 10_000,
        ...options.machineLimits,
      },
      onStopped: (reason) => this.stopped.push(reason),
      trace: trace.sql,
    });
    this.consensus = new FakeConsensus(options.configuration);
    this.consensus.machine = this.machine;
    this.machine.proposeTo(this.consensus);
    const wrap = options.wrapEngine ?? ((engine) => engine);
    const moving = options.moving ?? movingByDefault;
    const isImpatient = moving === 'all' || moving === 'some';
    const { foreign } = options;
    const {
      impatient = makeImpatientEngine,
      threads = makeEngine,
      usual = makeEngine,
    } = foreign ?? {};
    const newEngine = isImpatient ? impatient : usual;
    // Set the main thread's time budget to 0, because the virtual clock does not advance while a
    // statement runs. Only the number of calls to SQLite's progress handler (`minBudgetChecks`)
    // then decides when a statement moves to an SQL thread.
    const budget = { budgetMs: moving === 'none' ? 3000 : 0 };
    const checks = moving === 'all' ? { minBudgetChecks: 1, maxTextBytesHere: 100 } : {};
    // Few tests are busy enough to get shared connections otherwise.
    const shares = { readsBeforeReadConnection: 0, writesBeforeSharedConnection: 0 };
    const limits = { ...defaultSessionLimits, ...budget, ...checks, ...shares, ...options.limits };
    if (moving === 'some') moveAtRandom(limits);
    this.pool = new ThreadPool({
      createThread: inlineSqlThreads(
        delayed(this.clock, options.threadDelayMs ?? 0),
        options.otherEngine === true ? makeOtherEngine : threads,
        {},
        foreign !== undefined,
        options.threadTickMs,
      ),
      clock: this.clock,
      store: this.store,
      maxThreads: options.maxThreads ?? 4,
      foreignCode: foreign?.kind,
    });
    this.pageServer = new PageServer(this.machine, this.clock);
    const maxBytes = options.statisticsBytes ?? 8 << 20;
    this.statistics = new ServerStatistics({ clock: this.clock, machine: this.machine, maxBytes });
    this.gateway = new Gateway({
      handlers: {
        ...bridgeHandlers(this.pageServer),
        ...archiveHandlers({
          flushArchive: async () => undefined,
          backupSnapshot: async () => ({ state: 'refused' }),
          archiveHeartbeat: async () => true,
        }),
        ...usageHandlers({ send: async () => undefined }),
        compact: (...call) =>
          serveCompaction({ compaction: { advance: async () => ({ state: 'done' }) } }, ...call),
        changes: (...call) => serveFeedPiece({ piece: async () => noPiece('lacking') }, ...call),
        statistics: (...call) => serveStatistics(this.statistics, ...call),
      },
      leases: this.pageServer,
      observe: this.statistics.observe,
      machine: this.machine,
      consensus: this.consensus,
      clock: this.clock,
      limits,
      sqlThreads: this.pool,
      engine: wrap(newEngine()),
      replaceEngine: async (cause) => {
        this.engineFailures.push(cause);
        return wrap(newEngine());
      },
      server: { id: selfId, failureDomain: options.failureDomain ?? 0n },
      cluster: {
        findLeader: async () => this.leaderOfVoters,
        memberLogs: async () => this.memberLogs,
        newestEntry: () => this.askLeader(),
        report: plainReport,
        serverAt: async () => undefined,
        isConnected: async () => false,
      },
      onSlowStatement: (statement) => this.slowStatements.push(statement),
      onDropped: (_database, report) => this.dropReports.push(report),
      clientPacingBytes: options.clientPacingBytes,
      onClientMemoryFull: (heldBytes) => this.memoryFull.push(heldBytes),
      trace,
      ...(options.identifyGrant && { identifyGrant: options.identifyGrant }),
      ...(options.onSessionBug && { onSessionBug: options.onSessionBug }),
      ...(options.identify && { identify: options.identify }),
    });
    if (options.following !== true) this.consensus.lead();
  }

  #trace(parts: readonly TracePart[]): Trace {
    const lineOf = (part: TracePart) => (text: string) => void this.traced.push(`${part} ${text}`);
    return Object.fromEntries(parts.map((part) => [part, lineOf(part)]));
  }

  /** Returns a client that has sent the handshake. */
  connect(identity?: Identity): Client {
    const client = new Client(this, identity);
    client.send(handshake);
    return client;
  }

  /** Returns a client with an open database. */
  async open(name = 'test.db', flags = 0n): Promise<Client> {
    const client = this.connect();
    client.send(request.open(name, flags));
    await client.expect('database');
    return client;
  }

  /** Resolves once the server is idle, without advancing the clock. */
  async settle(): Promise<void> {
    for (let quiet = 0; quiet < 3; ) {
      quiet++;
      while (this.clock.runNext(this.clock.now())) quiet = 0;
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /** Advances the clock, and resolves once the server has done everything that fell due. */
  async advance(ms: number): Promise<void> {
    const until = this.clock.now() + ms;
    await this.settle();
    while (this.clock.runNext(until)) await this.settle();
    await this.settle();
  }
}

function delayed(clock: Clock, ms: number): Clock {
  if (ms === 0) return clock;
  return {
    now: () => clock.now(),
    after: (delayMs, run) => clock.after(delayMs, run),
    nextTurn: (run) => void clock.after(ms, run),
  };
}

/** A test client that sends requests to its session and collects the responses. */
export class Client implements Output {
  readonly client = 'a test';
  readonly harness: Harness;
  readonly session: RequestLoop;
  /** Complete responses that `next` has not returned yet. */
  readonly messages: Buffer[] = [];
  /** The number of writes that the session has made to the connection. */
  writes = 0;
  /**
   * If true, the client does not read, so all output stays buffered in the server until `drain` is
   * called.
   */
  stalled = false;
  closed = false;
  reading = true;
  peer: { readonly id: bigint; readonly address: string; readonly rest: Buffer } | undefined;
  bufferedBytes = 0;
  #bytes = Buffer.alloc(0);

  constructor(harness: Harness, identity: Identity = anybody) {
    this.harness = harness;
    this.session = harness.gateway.accept(this, identity);
  }

  write(bytes: Uint8Array): boolean {
    this.writes++;
    if (this.stalled) this.bufferedBytes += bytes.length;
    this.#bytes = Buffer.concat([this.#bytes, bytes]);
    for (;;) {
      if (this.#bytes.length < 8) return true;
      const size = 8 + 8 * this.#bytes.readUInt32LE(0);
      if (this.#bytes.length < size) return true;
      this.messages.push(this.#bytes.subarray(0, size));
      this.#bytes = this.#bytes.subarray(size);
    }
  }

  /**
   * The bytes that `readNow` will return, simulating input that arrives while a statement is
   * blocking the event loop. Undefined means that the client has disconnected.
   */
  arriving: Buffer | undefined = Buffer.alloc(0);

  readNow(): Buffer | undefined {
    const { arriving } = this;
    if (arriving !== undefined) this.arriving = Buffer.alloc(0);
    return arriving;
  }

  pauseReading(): void {
    this.reading = false;
  }

  resumeReading(): void {
    this.reading = true;
  }

  close(): void {
    this.closed = true;
  }

  becomePeer({ id, address }: RequestOf<'connect'>, rest: Buffer): void {
    this.peer = { id, address, rest };
  }

  /** Simulates the client reading all buffered output. */
  drain(): void {
    this.stalled = false;
    this.bufferedBytes = 0;
    this.session.drained();
  }

  send(...messages: Buffer[]): void {
    this.session.receive(Buffer.concat(messages));
  }

  /** Returns the next response, or undefined if there is none and the server is idle. */
  async next(): Promise<Response | undefined> {
    if (this.messages.length === 0) await this.harness.settle();
    const bytes = this.messages.shift();
    return bytes === undefined ? undefined : decoded(bytes);
  }

  /** Returns the next response, or throws if it is of a different kind. */
  async expect<K extends Response['kind']>(kind: K): Promise<Extract<Response, { kind: K }>> {
    const response = await this.next();
    if (response?.kind !== kind) throw new Error(`expected ${kind}, got ${show(response)}`);
    return response as Extract<Response, { kind: K }>;
  }

  /** Sends a request, and returns its response as `show` formats it. */
  async ask(message: Buffer): Promise<string> {
    this.send(message);
    return show(await this.next());
  }

  /** Prepares a statement, or throws if that fails. */
  prepare(sql: string): Promise<Extract<Response, { kind: 'statement' }>> {
    this.send(request.prepare(sql));
    return this.expect('statement');
  }

  exec(sql: string, ...values: Parameter[]): Promise<string> {
    return this.ask(request.execSql(sql, values));
  }

  async query(sql: string, ...values: Parameter[]): Promise<string> {
    this.send(request.querySql(sql, values));
    return this.rows();
  }

  /** Returns all rows of one response as a string, or its failure. */
  async rows(): Promise<string> {
    const rows: string[] = [];
    for (;;) {
      const response = await this.next();
      if (response?.kind !== 'rows') return [...rows, show(response)].join(' ');
      for (const row of response.batch.rows) rows.push(row.map(showValue).join('|'));
      if (response.batch.done) return rows.join(' ');
    }
  }
}

/** Decodes a complete message from the server. */
export function decoded(bytes: Buffer): Response | undefined {
  const [type = 0, schema = 0] = bytes.subarray(4, 6);
  return decodeResponse({ type, schema, body: bytes.subarray(8) });
}

/** Formats a response, for example as "result 1 2" or "failure 5 database is locked". */
export function show(response: Response | undefined): string {
  if (response === undefined) return 'nothing';
  switch (response.kind) {
    case 'result':
      return `result ${response.lastInsertId} ${response.rowsAffected}`;
    case 'failure':
      return `failure ${response.code} ${response.message}`;
    case 'scriptRan':
      return response.code === 0 ? 'ran' : `failure ${response.code} ${response.message}`;
    case 'rows':
      return `rows ${response.batch.rows.length} ${response.batch.done ? 'done' : 'part'}`;
    case 'statement':
      return `statement ${response.statement} ${response.parameterCount}`;
    case 'statementWithTail':
      return `statement ${response.statement} ${response.parameterCount} ${response.tail}`;
    case 'server':
      return `server ${response.id} ${response.address}`;
    case 'metadata':
      return `metadata ${response.failureDomain} ${response.weight}`;
    default:
      return response.kind;
  }
}

function showValue(value: { readonly type: string; readonly value?: unknown }): string {
  if (value.value === undefined || value.value === null) return 'null';
  return value.value instanceof Uint8Array
    ? Buffer.from(value.value).toString('hex')
    : String(value.value);
}
