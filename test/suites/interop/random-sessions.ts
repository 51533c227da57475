import type { Random } from '../../../src/base/random.ts';
import { type Parameter, request } from '../../support/wire.ts';
import { ownTables, preparedStatements, type SqlKind, schema, sqlOf } from './session-grammar.ts';

/** The number of connections in a session. */
export const connectionCount = 3;
const stepCount = 80;

/** A request on one of the connections. `text` describes it in messages. */
export interface Step {
  readonly connection: number;
  readonly text: string;
  readonly message: Buffer;
}

/**
 * Generates a random sequence of requests for which dqlited and C dqlite should give the same
 * responses.
 */
export function sessionOf(random: Random): Step[] {
  const steps: Step[] = schema.map((sql) => ({
    connection: 0,
    text: sql,
    message: request.execSql(sql),
  }));
  for (let connection = 0; connection < connectionCount; connection++) {
    for (const sql of ownTables) {
      steps.push({ connection, text: sql, message: request.execSql(sql) });
    }
    for (const [sql] of preparedStatements) {
      steps.push({ connection, text: `prepare ${sql}`, message: request.prepare(sql) });
    }
  }
  for (let i = 0; i < stepCount; i++)
    steps.push(...stepsOf(random.int(0, connectionCount - 1), random));
  return [...steps, ...conclusion];
}

/** The final steps, which read back everything that a session has written. */
const conclusion: readonly Step[] = [
  'SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY name',
  ...['t', 'u', 'typed', 'kept', 'child', 'counted', 'strict_ones'].map(
    (table) => `SELECT * FROM ${table}`,
  ),
  'PRAGMA integrity_check',
].map((sql) => ({ connection: 0, text: sql, message: request.querySql(sql) }));

const kinds: readonly SqlKind[] = [
  'write',
  'write',
  'write',
  'schema',
  'control',
  'read',
  'read',
  'read',
];

function stepsOf(connection: number, random: Random): Step[] {
  const kind = kinds[random.int(0, kinds.length - 1)] ?? 'read';
  const chance = random.int(0, 15);
  if (chance < 2) return [parameterStep(connection, random)];
  if (chance < 5) return [preparedStep(connection, random)];
  if (chance < 6) return shortStatement(connection, random);
  const sql = sqlOf(kind, random);
  const message = kind === 'read' ? request.querySql(sql) : request.execSql(sql);
  return [{ connection, text: sql, message }];
}

/** Runs one of the statements that were prepared at the start. */
function preparedStep(connection: number, random: Random): Step {
  const id = random.int(0, preparedStatements.length - 1);
  const [sql = '', parameters = 0] = preparedStatements[id] ?? [];
  const chosen = valuesOf(parameters, random);
  const isRead = sql.startsWith('SELECT');
  const message = isRead ? request.query(id, chosen) : request.exec(id, chosen);
  return { connection, text: `run ${sql} [${shown(chosen)}]`, message };
}

/** Prepares, runs and finalizes a statement. */
function shortStatement(connection: number, random: Random): Step[] {
  const id = preparedStatements.length;
  const sql = `SELECT ${sqlOf('value', random)} AS v, count(*) AS n FROM t`;
  return [
    { connection, text: `prepare ${sql}`, message: request.prepare(sql) },
    { connection, text: `run ${sql}`, message: request.query(id) },
    { connection, text: `finalize ${sql}`, message: request.finalize(id) },
  ];
}

const values: readonly Parameter[] = [
  ...[null, true, false, 7, 0, 2.5, -0.5, 'text', '', "it's", 'é😀'],
  ...[Buffer.from([1, 2, 3]), Buffer.alloc(0), Buffer.alloc(5000, 9)],
  ...[-(2n ** 63n), 2n ** 63n - 1n, 2n ** 53n + 1n],
];

function shown(values: readonly Parameter[]): string {
  return values
    .map((value) =>
      Buffer.isBuffer(value) ? `${value.length} bytes` : JSON.stringify(String(value)),
    )
    .join();
}

function valuesOf(count: number, random: Random): Parameter[] {
  return Array.from({ length: count }, () => values[random.int(0, values.length - 1)] ?? null);
}

/** Runs a statement with parameters of random types. */
function parameterStep(connection: number, random: Random): Step {
  const chosen = valuesOf(3, random);
  const isRead = random.int(0, 1) === 0;
  const sql = isRead
    ? 'SELECT ? AS a, typeof(?) AS b, quote(?) AS c'
    : 'INSERT INTO t VALUES (?, ?, ?)';
  const message = isRead ? request.querySql(sql, chosen) : request.execSql(sql, chosen);
  return { connection, text: `${sql} [${shown(chosen)}]`, message };
}
