import type { Random } from '../../../src/base/random.ts';
import { type SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import type { WireValue } from '../../support/wire-rows.ts';
import type { Step } from './history.ts';

/**
 * One client's transaction. The client records an append before sending it, and a read when its
 * response arrives.
 */
export interface Attempt {
  readonly connection: SqlConnection;
  readonly random: Random;
  readonly steps: Step[];
  /** The steps that the server rejected without ending the transaction. */
  readonly refused: Step[];
  /**
   * True until the client requests a commit. Until then, no part of the transaction can persist.
   */
  isOpen: boolean;
  /** The ports of all servers. */
  readonly ports: readonly number[];
  /** The rows that the transaction has inserted into `receipts`, with the ids that it was given. */
  readonly receipts: { readonly id: bigint; readonly value: number }[];
  nextValue(): number;
  /** Picks `count` distinct lists. */
  someLists(count: number): number[];
}

/**
 * An expression that is true, but takes so many steps that the statement has to move from the main
 * thread to an SQL thread.
 */
const afterLong = `(WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 60000) SELECT count(*) > 0 FROM c)`;

/**
 * Builds the statement that appends to a list. The 3000-byte filler gives each list its own page,
 * so appends to different lists do not conflict.
 */
const append = (
  condition: string,
): string => `INSERT INTO lists SELECT ?1, ?2, zeroblob(3000) WHERE ${condition}
  ON CONFLICT (id) DO UPDATE SET items = items || ' ' || excluded.items`;

const read = (condition: string): string =>
  `SELECT id, items FROM lists WHERE id IN (?1, ?2, ?3) AND ${condition}`;

const concurrently = 'BEGIN CONCURRENT';

/** The kinds of transaction that clients run, by name. */
export const kinds: Readonly<Record<string, (attempt: Attempt) => Promise<void>>> = {
  'an append': (attempt) => appendTo(attempt, 'true'),
  'a long append': (attempt) => appendTo(attempt, afterLong),
  'an append that returns two lists': (attempt) => appendAndRead(attempt, 'true'),
  'a long append that returns two lists': (attempt) => appendAndRead(attempt, afterLong),
  'a read': (attempt) => readThree(attempt, 'true'),
  'a long read': (attempt) => readThree(attempt, afterLong),
  'a read at any server': readAnywhere,
  'a transaction': (attempt) => several(attempt, 'BEGIN', 'true'),
  'an immediate transaction': (attempt) => several(attempt, 'BEGIN IMMEDIATE', 'true'),
  'a transaction with long statements': (attempt) => several(attempt, 'BEGIN', afterLong),
  'a concurrent transaction': (attempt) => several(attempt, concurrently, 'true'),
  'a concurrent transaction with long statements': (attempt) =>
    several(attempt, concurrently, afterLong),
  'a concurrent transaction with reserved ids': (attempt) =>
    several(attempt, concurrently, 'true', addReceipt),
  'a concurrent transaction with reserved ids and long statements': (attempt) =>
    several(attempt, concurrently, afterLong, addReceipt),
  'a receipt': addReceipt,
};

function noteAppend({ nextValue, steps }: Attempt, list: number): number {
  const value = nextValue();
  steps.push({ kind: 'append', list, value });
  return value;
}

function noteRead({ steps }: Attempt, list: number, items: unknown): void {
  const values = typeof items === 'string' ? items.split(' ').map(Number) : [];
  steps.push({ kind: 'read', list, values });
}

function noteRows(attempt: Attempt, lists: readonly number[], rows: readonly unknown[][]): void {
  const found = new Map(rows.map(([id, items]) => [Number(id), items]));
  for (const list of lists) noteRead(attempt, list, found.get(list));
}

async function appendTo(attempt: Attempt, condition: string): Promise<void> {
  const [list = 0] = attempt.someLists(1);
  const value = noteAppend(attempt, list);
  await attempt.connection.exec(append(condition), [BigInt(list), String(value)]);
}

async function appendAndRead(attempt: Attempt, condition: string): Promise<void> {
  const [list = 0, other = 0] = attempt.someLists(2);
  const value = noteAppend(attempt, list);
  const sql = `${append(condition)} RETURNING items, (SELECT items FROM lists WHERE id = ?3)`;
  const values = [BigInt(list), String(value), BigInt(other)];
  const [row = []] = await attempt.connection.query(sql, values);
  noteRead(attempt, list, row[0]);
  noteRead(attempt, other, row[1]);
}

async function readThree(attempt: Attempt, condition: string): Promise<void> {
  const lists = attempt.someLists(3);
  const rows: WireValue['value'][][] = await attempt.connection.query(
    read(condition),
    lists.map(BigInt),
  );
  noteRows(attempt, lists, rows);
}

/** Reads from a random server, since followers also serve reads. */
async function readAnywhere(attempt: Attempt): Promise<void> {
  const { ports, random, someLists } = attempt;
  const port = ports[random.int(0, ports.length - 1)];
  const lists = someLists(3);
  const response = await fetch(`http://127.0.0.1:${port}/app`, {
    method: 'POST',
    body: `SELECT id, items FROM lists WHERE id IN (${lists.join()})`,
    signal: AbortSignal.timeout(10_000),
  });
  const rows: unknown = await response.json();
  if (!response.ok || !Array.isArray(rows)) throw new Error(`HTTP ${response.status}`);
  noteRows(
    attempt,
    lists,
    rows.map(({ id, items }) => [id, items]),
  );
}

/**
 * Tries to append, and tolerates SQLITE_BUSY_SNAPSHOT (517). A transaction gets that error if
 * others have changed what it has read. It then cannot write, but may keep reading.
 */
async function appendIfPossible(attempt: Attempt, condition: string): Promise<void> {
  try {
    await appendTo(attempt, condition);
  } catch (error) {
    const isOutOfDate = error instanceof WireFailure && error.code === 517;
    if (!isOutOfDate) throw error;
    attempt.refused.push(...attempt.steps.splice(-1));
  }
}

/** Inserts a row whose id the server chooses. Only VALUES can use reserved ids. */
async function addReceipt({ connection, nextValue, random, receipts }: Attempt): Promise<void> {
  const value = nextValue();
  const sql = `REPLACE INTO receipts (value) ${random.int(0, 9) === 0 ? 'SELECT ?' : 'VALUES (?)'}`;
  receipts.push({ id: (await connection.exec(sql, [BigInt(value)])).lastInsertId, value });
}

async function several(
  attempt: Attempt,
  begin: string,
  condition: string,
  beforeEach?: (attempt: Attempt) => Promise<void>,
): Promise<void> {
  const { connection, random } = attempt;
  // An ordinary transaction can keep reading after a rejected write, but a concurrent one cannot
  // continue after a conflict.
  const write = begin === concurrently ? appendTo : appendIfPossible;
  attempt.isOpen = true;
  await connection.exec(begin);
  for (let left = random.int(1, 4); left > 0; left--) {
    await beforeEach?.(attempt);
    if (random.int(0, 1) === 0) await write(attempt, left === 1 ? condition : 'true');
    else await readThree(attempt, left === 1 ? condition : 'true');
  }
  attempt.isOpen = false;
  await connection.exec('COMMIT');
}
