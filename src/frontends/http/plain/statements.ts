import type { Value } from '../../../protocol/values.ts';
import { stepWork, syncOrInSlices, type Work } from '../../../runtime/slices/time-slice.ts';
import { type Bound, memoryOf, noNames } from '../../forwarding/bound-statement.ts';
import { parseJson } from '../body/json.ts';
import { NumberLiteral } from '../body/json-parser.ts';
import { Script } from '../body/script.ts';
import {
  blobValue,
  checkValueCount,
  integerValue,
  shown,
  sqlText,
  textValue,
} from '../body/values.ts';
import type { Exchange } from '../exchange.ts';
import { malformed } from '../http-error.ts';
import type { Fields } from '../libsql/input.ts';
import { checkScript } from './script-checks.ts';

/** The statements of a request. */
export interface Statements {
  readonly count: number;
  at(index: number): Bound;
  /** The script that contains the statements. Undefined if they were sent individually, as JSON. */
  readonly script: Script | undefined;
  /** Whether they were sent as `{"statements": […]}`, the original HTTP API of libSQL's server. */
  readonly isLibsql: boolean;
}

/** The JSON keys of a statement's fields. */
interface FieldNames {
  readonly sql: string;
  readonly args: string;
}

const fieldNames = {
  own: { sql: 'sql', args: 'args' },
  libsql: { sql: 'q', args: 'params' },
} as const;

/** @throws HttpError */
export async function statementsFrom(
  exchange: Exchange,
  maxStatementBytes: number,
): Promise<Statements> {
  const body = await exchange.body();
  const json = isJson(body, exchange) ? parseJson(body, exchange.memory) : undefined;
  const parsed = syncOrInSlices(
    json === undefined
      ? fromText(body, maxStatementBytes, exchange)
      : fromJson(json instanceof Promise ? await json : json, exchange),
  );
  const statements = parsed instanceof Promise ? await parsed : parsed;
  if (statements.count > 0 || statements.isLibsql) return statements;
  throw malformed('the request has no SQL statement: send one as its body');
}

/**
 * Returns true if the body is JSON. The body is sniffed as well, because `curl -d` labels
 * everything as form data. This is safe because SQL never starts with a bracket or brace.
 */
function isJson(body: Buffer, { request }: Exchange): boolean {
  const isDeclared = /^application\/json/i.test(request.headers['content-type'] ?? '');
  return isDeclared || /^\s*[{[]/.test(body.toString('latin1', 0, 16));
}

/** Parses a plain SQL body, with parameter values taken from the URL. */
function* fromText(body: Buffer, maxStatementBytes: number, exchange: Exchange): Work<Statements> {
  const values = valuesInUrl(exchange);
  const script = yield* Script.split(body, maxStatementBytes, exchange.memory);
  yield* checkScript(script, exchange.request.headers);
  const { count } = script;
  if (values.length > 0 && count > 1) {
    throw malformed(
      'parameters in the URL need a single statement: send multiple statements as JSON',
    );
  }
  const at = (i: number): Bound => ({ sql: script.sqlOf(i), values, named: noNames });
  return { count, script, isLibsql: false, at };
}

/**
 * Returns the values of the `?arg=` parameters, as text.
 * @throws HttpError
 */
export function valuesInUrl({ query, request }: Exchange): Value[] {
  const args = query.getAll('arg');
  // URLSearchParams silently replaces invalid UTF-8 with U+FFFD. Detect that by checking whether
  // the values contain more of these characters than the URL explicitly encodes.
  const marks = args.join().split('\ufffd').length - 1;
  if (marks > 0 && marks > (request.url?.match(/%EF%BF%BD/gi)?.length ?? 0)) {
    throw malformed('a parameter in the URL has bytes that are not valid UTF-8');
  }
  return args.map(textValue);
}

/**
 * Parses a JSON body: a string, an object with `sql` and `args`, an array of these, or libSQL's
 * list with `q` and `params`.
 */
function* fromJson(json: unknown, { memory }: Exchange): Work<Statements> {
  const all: Bound[] = [];
  const { sql, statements } = Object(json);
  const isLibsql = sql === undefined && statements !== undefined;
  const names = isLibsql ? fieldNames.libsql : fieldNames.own;
  if (isLibsql && !Array.isArray(statements)) throw malformed('"statements" must be an array');
  for (const one of isLibsql ? statements : Array.isArray(json) ? json : [json]) {
    const fields = typeof one === 'string' ? { [names.sql]: one } : (one ?? {});
    const statement = yield* statementFrom(fields, names);
    memory.take(memoryOf(statement));
    all.push(statement);
    yield stepWork + statement.sql.length;
  }
  return { count: all.length, script: undefined, isLibsql, at: (i) => all[i] as Bound };
}

function* statementFrom(fields: Fields, names: FieldNames): Work<Bound> {
  const sql = fields[names.sql];
  const args = fields[names.args] ?? [];
  if (typeof sql !== 'string') {
    throw malformed(`a statement must be a string, or an object with the string "${names.sql}"`);
  }
  if (typeof args !== 'object' || args instanceof NumberLiteral) {
    throw malformed(`"${names.args}" is an array, or an object with the names of the parameters`);
  }
  const given: readonly unknown[] = Array.isArray(args) ? args : Object.values(args);
  checkValueCount(given.length);
  const values: Value[] = [];
  for (const value of given) {
    const base64 = (value as { readonly base64?: unknown } | null)?.base64;
    values.push(typeof base64 === 'string' ? yield* blobValue(base64) : valueFrom(value));
    yield stepWork + (typeof value === 'string' ? value.length : 0);
  }
  if (Array.isArray(args)) return { sql: sqlText(sql), values, named: noNames };
  const named = new Map(Object.keys(args).map((name, i) => [name, values[i] as Value]));
  return { sql: sqlText(sql), values: [], named };
}

/** @throws HttpError */
function valueFrom(value: unknown): Value {
  if (value === null) return { type: 'null' };
  if (typeof value === 'string') return textValue(value);
  if (typeof value === 'boolean') return { type: 'integer', value: value ? 1n : 0n };
  if (value instanceof NumberLiteral) return numberFrom(value);
  if (typeof value !== 'number') {
    throw malformed(
      'a value must be null, a string, a number, true, false, or {"base64": "…"} for a blob',
    );
  }
  return Number.isInteger(value)
    ? { type: 'integer', value: BigInt(value) }
    : { type: 'float', value };
}

function numberFrom(literal: NumberLiteral): Value {
  const { text } = literal;
  const integer = integerValue(text);
  if (integer !== undefined) return integer;
  const value = Number(text);
  // A number with a decimal point or an exponent is a float. So is a whole number beyond 64 bits if
  // it is exactly how a double prints, because JavaScript and Go serialize a float such as 1e20 as
  // 100000000000000000000.
  if (/[.eE]/.test(text) || String(value) === text) return { type: 'float', value };
  throw malformed(`${shown(literal)} is not a 64-bit integer: send it as a string, or as a float`);
}
