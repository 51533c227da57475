import type { Random } from '../../../src/base/random.ts';
import { NoResponse, SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import type { Node, TestCluster } from '../../support/test-cluster.ts';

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

/** The rounds take these in turn, so that any two leave a majority once and destroy it once. */
const victimKinds = ['follower', 'all but one', 'leader', 'all'] as const;
type VictimKind = (typeof victimKinds)[number];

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
 * kills a follower, the leader, two servers or all of them, and keeps writing if a quorum remains.
 *
 * Each write (a *unit*) is a single row or a multi-row transaction. An acknowledged write must be
 * stored exactly once. An unanswered write must be stored either exactly once in full, or not at
 * all.
 */
export async function killLoop(
  servers: TestCluster,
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
  const firstKind = random.int(0, victimKinds.length - 1);
  for (let round = 0; round < rounds && broken.length === 0; round++) {
    await startKilled(servers);
    await createTable(servers);
    await check(servers, ledger, report, round);
    const running = { over: false };
    const loading = Array.from({ length: connections }, () =>
      load(servers, ledger, random, running),
    );
    await ledger.untilAcknowledged(random.int(0, maximumAcknowledged));
    await new Promise((resolve) => setTimeout(resolve, random.int(0, maximumDelayMs)));
    const kind = victimKinds[(firstKind + round) % victimKinds.length] as VictimKind;
    const victims = await victimsOf(servers, kind, random);
    await servers.kill(victims);
    report.kills += victims.length;
    const hasMajority = 2 * servers.running.length > servers.nodes.length;
    if (hasMajority) await ledger.untilAcknowledged(random.int(0, maximumAcknowledged / 5));
    running.over = true;
    for (const failure of await Promise.all(loading)) {
      if (failure !== undefined) broken.push(`round ${round}: ${failure}`);
    }
    if (random.int(0, 2) === 0) {
      await servers.startAndKill(victims[0] as Node, random.int(0, maximumStartMs));
    }
  }
  await startKilled(servers);
  await check(servers, ledger, report, rounds);
  await servers.stop();
  report.acknowledged = ledger.count('acknowledged');
  report.unanswered = ledger.count('unanswered');
  return report;
}

async function startKilled(servers: TestCluster): Promise<void> {
  for (const node of servers.nodes) if (!node.process.running) await servers.start(node);
}

async function victimsOf(servers: TestCluster, kind: VictimKind, random: Random): Promise<Node[]> {
  const { nodes } = servers;
  if (nodes.length === 1 || kind === 'all') return nodes;
  const { connection, port } = await findLeader(servers);
  connection.close();
  const [leader, followers] = [true, false].map((leads) =>
    nodes.filter(({ process }) => (process.port === port) === leads),
  ) as [Node[], Node[]];
  if (kind === 'leader') return leader;
  if (kind === 'follower') return followers.splice(random.int(0, followers.length - 1), 1);
  return nodes.toSpliced(random.int(0, nodes.length - 1), 1);
}

/** Connects to the leader, waiting for one as long as `goOn` returns true. */
async function connectToLeader(servers: TestCluster, goOn = () => true): Promise<SqlConnection> {
  return (await findLeader(servers, goOn)).connection;
}

async function findLeader(
  servers: TestCluster,
  goOn = () => true,
): Promise<{ connection: SqlConnection; port: number }> {
  while (goOn()) {
    for (const { port } of servers.running.map(({ process }) => process)) {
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

/** SQLITE_BUSY, "not leader" (not executed) and the two codes of an unknown outcome. */
const passingCodes = [5, 10250, 10, 10506];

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

async function createTable(servers: TestCluster): Promise<void> {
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
  servers: TestCluster,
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
  servers: TestCluster,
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
async function query(servers: TestCluster, sql: string): ReturnType<SqlConnection['query']> {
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
