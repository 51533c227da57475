import { assert } from '../base/assert.ts';
import type { Index, ServerId, Term } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { nextTurn } from '../base/next-turn.ts';
import { Gateway } from '../gateway/gateway.ts';
import { anybody } from '../gateway/ports/access.ts';
import type { ClusterView } from '../gateway/ports/cluster-view.ts';
import type { Consensus } from '../gateway/ports/consensus.ts';
import { defaultSessionLimits } from '../gateway/ports/limits.ts';
import type { Output } from '../gateway/ports/output.ts';
import type { RequestLoop } from '../gateway/request-loop.ts';
import { encodeParameters } from '../protocol/parameters.ts';
import { type Request, requests } from '../protocol/requests.ts';
import { responseTable } from '../protocol/responses.ts';
import { Writer } from '../protocol/words.ts';
import type { Ticket, Transition } from '../raft/events.ts';
import type { Proposer } from '../replica/proposer.ts';
import { SqlStateMachine } from '../replica/state-machine.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { warmUp } from '../runtime/process/warm-up.ts';
import type { Engine } from '../sql/engine.ts';
import { PageStore } from '../vfs/page-store.ts';

const self = 1n as ServerId;
const nothing = Buffer.alloc(0);
const handshake = Buffer.from([1, 0, 0, 0, 0, 0, 0, 0]);

/**
 * Warms up the request path, so that V8 has optimized it before clients need it.
 * @param engine the engine that will serve clients. Code optimized for a different instance would
 * be useless
 */
export function warmUpRequests(engine: Engine, logger: Logger): Promise<void> {
  return warmUp(async () => {
    const client = new WarmUpClient(engine);
    await client.prepare();
    return () => client.exercise();
  }, logger);
}

/** Runs synthetic requests against a private database, without Raft or sockets. See `warmUp`. */
export class WarmUpClient {
  readonly #raft: StubRaft;
  readonly #client: RequestLoop;

  constructor(engine: Engine) {
    const store = new PageStore();
    const machine = new SqlStateMachine({
      clock: nodeClock,
      store,
      limits: { maxSpeculativeTransactions: 10, maxSpeculativePages: 1000, maxDatabases: 1 },
      onStopped: () => {},
    });
    this.#raft = new StubRaft(machine);
    const gateway = new Gateway({
      machine,
      consensus: this.#raft,
      clock: nodeClock,
      // Never move a statement to an SQL thread. On a busy machine, even a trivial statement could
      // exceed the time budget.
      limits: { ...defaultSessionLimits, budgetMs: Number.POSITIVE_INFINITY },
      sqlThreads: { run: () => never(), wasLong: () => false },
      engine,
      replaceEngine: never,
      server: { id: self, failureDomain: 0n },
      cluster: noCluster,
      onSlowStatement: () => {},
      onClientMemoryFull: () => {},
    });
    this.#raft.lead();
    this.#client = gateway.accept(output, anybody);
    this.#client.receive(handshake);
  }

  /**
   * Creates the table and prepares the statements. Cold requests are slow, so it yields to the
   * event loop between them. Call it before `exercise`.
   */
  async prepare(): Promise<void> {
    for (const request of preparations) {
      await nextTurn(nodeClock);
      this.#carryOut(request);
    }
  }

  /** Reads and writes some rows. */
  exercise(): void {
    for (const request of exercises) this.#carryOut(request);
  }

  #carryOut(request: Buffer): void {
    this.#client.receive(request);
    this.#raft.commit();
  }
}

/** A stand-in for Raft that commits one proposal on each call to `commit`. */
class StubRaft implements Consensus, Proposer {
  latest: Transition = {
    state: 'leader',
    term: 1 as Term,
    leader: { id: self, address: '' },
    ready: true,
    transferring: false,
    configuration: { servers: [] },
  };
  readonly #machine: SqlStateMachine;
  #proposed = 0;
  #committed = 0;

  constructor(machine: SqlStateMachine) {
    this.#machine = machine;
    machine.proposeTo(this);
  }

  lead(): void {
    this.#machine.transition(this.latest);
  }

  propose(): Ticket {
    return ++this.#proposed as Ticket;
  }

  commit(): void {
    if (this.#committed === this.#proposed) return;
    const number = ++this.#committed;
    const { term } = this.latest;
    const entry = { index: number as Index, term, type: 'command', data: nothing } as const;
    this.#machine.apply([{ entry, ticket: number as Ticket }]);
  }

  leaseHeld(): boolean {
    return true;
  }

  confirmLeadership = never;
  untilApplied = never;
  change = never;
  transfer = never;
}

function never(): never {
  throw new Error('the warm-up needs no other server and no thread');
}

const noCluster: ClusterView = {
  findLeader: never,
  newestEntry: never,
  memberLogs: never,
  feedPiece: never,
  backupSnapshot: never,
  archiveHeartbeat: never,
  serverAt: never,
  isConnected: never,
  report: never,
};

const output: Output = {
  client: 'warm-up',
  write(bytes) {
    assert(bytes[4] !== responseTable.failure.type, 'each request of the warm-up succeeds');
    return true;
  },
  bufferedBytes: 0,
  readNow: () => nothing,
  pauseReading: () => {},
  resumeReading: () => {},
  close: () => {},
  becomePeer: never,
};

const read = 'SELECT text FROM t WHERE id = ?';
const insert = 'INSERT INTO t(text) VALUES (?)';
const update = 'UPDATE t SET text = ? WHERE id = ?';

const one = { type: 'integer', value: 1n } as const;
const text = { type: 'text', value: 'x'.repeat(100) } as const;
const [key, row, change] = [[one], [text], [text, one]].map((values) => encodeParameters(values));
if (key === undefined || row === undefined || change === undefined) never();

/** The requests that the client sends once. */
const preparations = encoded([
  { kind: 'open', filename: 'warm-up', flags: 0n, vfs: '' },
  withSql('execSql', 'CREATE TABLE t(id INTEGER PRIMARY KEY, text)'),
  withSql('execSql', insert, row),
  { kind: 'prepare', schema: 0, database: 0n, sql: Buffer.from(read) },
  { kind: 'prepare', schema: 0, database: 0n, sql: Buffer.from(insert) },
  { kind: 'prepare', schema: 0, database: 0n, sql: Buffer.from(update) },
]);

/** The requests that the client repeats. */
const exercises = encoded([
  { kind: 'query', schema: 0, database: 0, statement: 0, parameters: key },
  withSql('querySql', read, key),
  { kind: 'exec', schema: 0, database: 0, statement: 1, parameters: row },
  { kind: 'query', schema: 0, database: 0, statement: 0, parameters: key },
  withSql('execSql', insert, row),
  { kind: 'exec', schema: 0, database: 0, statement: 2, parameters: change },
]);

function withSql(
  kind: 'execSql' | 'querySql',
  sql: string,
  parameters = encodeParameters([]),
): Request {
  return { kind, schema: 0, database: 0n, sql: Buffer.from(sql), parameters } as Request;
}

function encoded(list: readonly Request[]): Buffer[] {
  return list.map((request) => {
    const writer = new Writer();
    requests.write(writer, request);
    return writer.takeBytes();
  });
}
