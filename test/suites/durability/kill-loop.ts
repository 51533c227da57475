import type { Random } from '../../../src/base/random.ts';
import {
  type ServerCommand,
  type ServerProcess,
  startAndKill,
  startServer,
} from '../../support/server-process.ts';
import { NoResponse, SqlConnection, WireFailure } from '../../support/sql-connection.ts';

const database = 'durable';
const connections = 6;
/**
 * In each round, the kill comes after a random number of acknowledged writes up to this limit,
 * followed by a random delay of up to `maximumDelayMs`.
 */
const maximumAcknowledged = 100;
const maximumDelayMs = 30;
const maximumStartMs = 600;
const rowsOfTransaction = 5;
const maximumDataBytes = 12_000;

/**
 * The result of a kill loop. In its counts, one write is either a single row or a whole multi-row
 * transaction.
 */
export interface KillReport {
  /** The number of processes that were killed while serving clients. */
  kills: number;
  acknowledged: number;
  /**
   * The number of writes that received no response, or a response that left the outcome unknown.
   */
  unanswered: number;
  /** The number of unanswered writes that turned out to be stored. */
  unansweredFound: number;
  /** A description of each error found. */
  readonly broken: string[];
}

/**
 * Kills servers under load, and verifies the data after each restart. Each round starts all
 * servers, writes over several connections, and kills servers at a random moment. In a cluster, it
 * kills one server, the leader, two servers or all of them, and keeps writing if a quorum remains.
 *
 * Each write (a *unit*) is a single row or a multi-row transaction. An acknowledged write must be
 * stored exactly once. An unanswered write must be stored either exactly once in full, or not at
 * all.
 */
export async function killLoop(
  commands: readonly ServerCommand[],
  rounds: number,
  random: Random,
): Promise<KillReport> {
  const broken: string[] = [];
  const report: KillReport = {
    kills: 0,
    acknowledged: 0,
    unanswered: 0,
    unansweredFound: 0,
    broken,
  };
  const ledger = new Ledger();
  const servers = new Servers(commands);
  for (let round = 0; round < rounds && broken.length === 0; round++) {
    await servers.start();
    await createTable(servers);
    await check(servers, ledger, report, round);
    const running = { over: false };
    const loading = Array.from({ length: connections }, () =>
      load(servers, ledger, random, running),
    );
    await ledger.untilAcknowledged(random.int(0, maximumAcknowledged));
    await new Promise((resolve) => setTimeout(resolve, random.int(0, maximumDelayMs)));
    report.kills += await servers.kill(random);
    if (servers.hasMajority) await ledger.untilAcknowledged(random.int(0, maximumAcknowledged / 5));
    running.over = true;
    for (const failure of await Promise.all(loading)) {
      if (failure !== undefined) broken.push(`round ${round}: ${failure}`);
    }
    if (random.int(0, 2) === 0) await servers.startAndKillOne(random.int(0, maximumStartMs));
  }
  await servers.start();
  await check(servers, ledger, report, rounds);
  await servers.stop();
  report.acknowledged = ledger.count('acknowledged');
  report.unanswered = ledger.count('unanswered');
  return report;
}

/** The servers of one cluster, each either running or killed. */
class Servers {
  readonly #commands: readonly ServerCommand[];
  readonly #running = new Map<ServerCommand, ServerProcess>();

  constructor(commands: readonly ServerCommand[]) {
    this.#commands = commands;
  }

  get ports(): number[] {
    return [...this.#running.keys()].map(({ port }) => port);
  }

  get hasMajority(): boolean {
    return this.#running.size * 2 > this.#commands.length;
  }

  async start(): Promise<void> {
    for (const command of this.#commands) {
      if (!this.#running.has(command)) this.#running.set(command, await startServer(command));
    }
  }

  async stop(): Promise<void> {
    for (const server of this.#running.values()) await server.stop();
  }

  /** Kills one or more servers simultaneously, and returns how many. */
  async kill(random: Random): Promise<number> {
    const victims = await this.#victims(random);
    await Promise.all(victims.map((command) => this.#running.get(command)?.kill()));
    for (const command of victims) this.#running.delete(command);
    return victims.length;
  }

  /** Starts a stopped server and kills it after `afterMs`, possibly before it is ready. */
  async startAndKillOne(afterMs: number): Promise<void> {
    const command = this.#commands.find((one) => !this.#running.has(one));
    if (command !== undefined) await startAndKill(command, afterMs);
  }

  async #victims(random: Random): Promise<ServerCommand[]> {
    const all = [...this.#running.keys()];
    const shuffled = all
      .map((command) => ({ command, order: random.int(0, 1_000_000) }))
      .sort((a, b) => a.order - b.order)
      .map(({ command }) => command);
    const choice = random.int(0, 9);
    if (all.length === 1 || choice === 9) return all;
    if (choice >= 7) return shuffled.slice(0, 2);
    if (choice < 4) return shuffled.slice(0, 1);
    const leader = await findLeader(this);
    leader.connection.close();
    return all.filter(({ port }) => port === leader.port);
  }
}

/** Connects to the leader, waiting for one as long as `goOn` returns true. */
async function connectToLeader(servers: Servers, goOn = () => true): Promise<SqlConnection> {
  return (await findLeader(servers, goOn)).connection;
}

async function findLeader(
  servers: Servers,
  goOn = () => true,
): Promise<{ connection: SqlConnection; port: number }> {
  while (goOn()) {
    for (const port of servers.ports) {
      let connection: SqlConnection | undefined;
      try {
        connection = await SqlConnection.open(port, database);
        await connection.query('SELECT 1');
        return { connection, port };
      } catch (error) {
        connection?.close();
        if (!isPassing(error)) throw error;
      }
    }
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  throw new NoResponse('the round has ended');
}

/** Returns whether an error is expected while servers are being killed. */
function isPassing(error: unknown): boolean {
  if (error instanceof WireFailure) return passingCodes.includes(error.code);
  return error instanceof NoResponse || isNetworkError(error);
}

/** SQLITE_BUSY, "not leader" (not executed) and "leadership lost" (outcome unknown). */
const passingCodes = [5, 10250, 10506];

type UnitState = 'sent' | 'acknowledged' | 'unanswered';

/** Records the row count and outcome of every write that was sent. */
class Ledger {
  readonly units: { rows: number; state: UnitState }[] = [];
  #awaited = 0;
  #wake: () => void = () => {};

  /** Resolves once `more` additional writes have been acknowledged. */
  untilAcknowledged(more: number): Promise<void> {
    this.#awaited = more;
    if (more === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  add(rows: number): { id: number; settle: (state: UnitState) => void } {
    const unit = { rows, state: 'sent' as UnitState };
    this.units.push(unit);
    return {
      id: this.units.length - 1,
      settle: (state) => {
        unit.state = state;
        if (state === 'acknowledged' && --this.#awaited === 0) this.#wake();
      },
    };
  }

  count(state: UnitState): number {
    return this.units.filter((unit) => unit.state === state).length;
  }
}

async function createTable(servers: Servers): Promise<void> {
  for (;;) {
    const connection = await connectToLeader(servers);
    try {
      await connection.exec('CREATE TABLE IF NOT EXISTS t (unit INTEGER, n INTEGER, data BLOB)');
      return;
    } catch (error) {
      if (!isPassing(error)) throw error;
    } finally {
      connection.close();
    }
  }
}

/**
 * Keeps writing until `running.over` is set, reconnecting after expected errors. Returns the
 * message of any other error.
 */
async function load(
  servers: Servers,
  ledger: Ledger,
  random: Random,
  running: { readonly over: boolean },
): Promise<string | undefined> {
  while (!running.over) {
    let connection: SqlConnection | undefined;
    try {
      connection = await connectToLeader(servers, () => !running.over);
      while (!running.over) await writeUnit(connection, ledger, random);
    } catch (error) {
      if (!isPassing(error)) return String(error);
    } finally {
      connection?.close();
    }
  }
  return undefined;
}

async function writeUnit(connection: SqlConnection, ledger: Ledger, random: Random): Promise<void> {
  const rows = random.int(0, 3) === 0 ? rowsOfTransaction : 1;
  const unit = ledger.add(rows);
  try {
    if (rows > 1) await connection.exec('BEGIN IMMEDIATE');
    for (let n = 0; n < rows; n++) {
      const data = Buffer.alloc(random.int(0, maximumDataBytes), unit.id & 255);
      await connection.exec('INSERT INTO t VALUES (?, ?, ?)', [unit.id, n, data]);
    }
    if (rows > 1) await connection.exec('COMMIT');
    unit.settle('acknowledged');
  } catch (error) {
    unit.settle('unanswered');
    throw error;
  }
}

function isNetworkError(error: unknown): boolean {
  return error instanceof Error && /ECONN|EPIPE/.test(String((error as { code?: string }).code));
}

async function check(
  servers: Servers,
  ledger: Ledger,
  report: KillReport,
  round: number,
): Promise<void> {
  const found = new Map<number, number>();
  const counts = 'SELECT unit, count(*), count(DISTINCT n) FROM t GROUP BY unit';
  for (const [unit, rows, distinct] of await query(servers, counts)) {
    found.set(Number(unit), rows === distinct ? Number(rows) : Number.NaN);
  }
  report.unansweredFound = 0;
  ledger.units.forEach(({ rows, state }, id) => {
    const there = found.get(id) ?? 0;
    if (there === rows && state !== 'acknowledged') report.unansweredFound++;
    const isRight = there === rows || (there === 0 && state !== 'acknowledged');
    if (!isRight) report.broken.push(`round ${round}: ${state} unit ${id}: ${there} of ${rows}`);
  });
  const integrity = await query(servers, 'PRAGMA integrity_check');
  if (integrity[0]?.[0] !== 'ok') report.broken.push(`round ${round}: ${String(integrity[0])}`);
}

/** Runs a query on the leader, retrying if the leader changes. */
async function query(servers: Servers, sql: string): ReturnType<SqlConnection['query']> {
  for (;;) {
    const connection = await connectToLeader(servers);
    try {
      return await connection.query(sql);
    } catch (error) {
      if (!isPassing(error)) throw error;
    } finally {
      connection.close();
    }
  }
}
