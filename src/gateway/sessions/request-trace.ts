import type { Clock } from '../../base/clock.ts';
import { WireError } from '../../base/errors.ts';
import type { Instant } from '../../base/ids.ts';
import { counted, milliseconds, type Trace } from '../../base/trace.ts';
import { textOfName } from '../../protocol/kinds.ts';
import { decodeParameters, type Parameters } from '../../protocol/parameters.ts';
import type { Request } from '../../protocol/requests.ts';
import type { Response } from '../../protocol/responses.ts';
import type { Value } from '../../protocol/values.ts';
import type { Engine, Statement } from '../../sql/engine.ts';
import type { Tally } from '../execution/context.ts';
import { shortened } from '../statements/shortened.ts';
import type { WaitTrace } from '../waiting/task.ts';

/** Longest text or blob that is shown of a parameter, in characters. */
const maxValueLength = 100;

/** What the trace shows of a session's database. */
export interface TracedDatabase {
  readonly name: string;
  readonly engine: Engine;
  readonly statements: { readonly prepared: { find(id: number): Statement | undefined } };
  readonly tally: Tally;
}

/** The dependencies of `RequestTrace`. */
export interface RequestTraceDependencies {
  readonly trace: Trace;
  readonly clock: Clock;
  /** Number of the connection, which is in every line. */
  readonly connection: number;
  /** How much of a statement's text is shown. */
  readonly maxSqlBytes: number;
}

/** Writes the trace of one connection: its requests, what each of them waited for, and its answer. */
export class RequestTrace implements WaitTrace {
  readonly #trace: Trace;
  readonly #clock: Clock;
  readonly #connection: number;
  readonly #maxSqlBytes: number;
  #request = 0;
  #arrivedAt = 0 as Instant;
  /** When the running statement began, or went on after a wait. */
  #runsSince = 0 as Instant;
  #awaited: string | undefined;
  #waitsSince = 0 as Instant;
  #answer: Response | undefined;
  #reads = false;

  constructor({ trace, clock, connection, maxSqlBytes }: RequestTraceDependencies) {
    this.#trace = trace;
    this.#clock = clock;
    this.#connection = connection;
    this.#maxSqlBytes = maxSqlBytes;
  }

  /** The beginning of all lines of the present request. */
  get name(): string {
    return `connection ${this.#connection} request ${this.#request}`;
  }

  /** The client has connected from this address. */
  connected(address: string): void {
    this.#trace.requests?.(`connection ${this.#connection}: from ${address}`);
  }

  /** The client sent bytes that are no message of the protocol. */
  malformed({ message }: WireError): void {
    this.#trace.requests?.(`connection ${this.#connection}: sent no valid message: ${message}`);
  }

  /** The session has ended. */
  ended(): void {
    this.#trace.requests?.(`connection ${this.#connection}: ended`);
  }

  /** The client reads too slowly, and gets no more answers for now. */
  rests(bufferedBytes: number): void {
    this.#trace.requests?.(
      `connection ${this.#connection}: waits until the client has read ${bufferedBytes} B of answers`,
    );
  }

  /** A request has arrived and is not decoded yet. */
  arrives(): void {
    this.#request++;
    this.#answer = undefined;
    this.#reads = false;
    this.#arrivedAt = this.#clock.now();
    this.#runsSince = this.#arrivedAt;
  }

  /** The request begins. */
  begins(request: Request, open: TracedDatabase | undefined): void {
    const { requests, parameters } = this.#trace;
    const { kind } = request;
    this.#reads = kind === 'query' || kind === 'querySql' || kind === 'run';
    requests?.(`${this.name}: ${this.#describe(request, open)}`);
    if (parameters === undefined || !('parameters' in request)) return;
    parameters(`${this.name}: ${describeParameters(request.parameters)}`);
  }

  /** The request begins to wait. `awaited` undefined: for a turn of the event loop, which the trace leaves out. */
  waits(awaited: string | undefined): void {
    this.#awaited = awaited;
    if (awaited === undefined) return;
    this.#waitsSince = this.#clock.now();
    this.#trace.requests?.(`${this.name}: waits for ${awaited}`);
  }

  /** The wait is over. */
  goesOn(): void {
    this.#runsSince = this.#clock.now();
    if (this.#awaited === undefined) return;
    const waited = milliseconds(this.#runsSince - this.#waitsSince);
    this.#trace.requests?.(`${this.name}: waited ${waited} for ${this.#awaited}`);
    this.#awaited = undefined;
  }

  /** A statement has run, to its end or until the client had enough rows. */
  ran(statement: Statement | undefined, { engine, name }: TracedDatabase): void {
    const now = this.#clock.now();
    const duration = milliseconds(now - this.#runsSince);
    this.#runsSince = now;
    // A failed engine cannot tell the text of the statement.
    if (this.#trace.sql === undefined || statement === undefined || engine.broken) return;
    const text = oneLine(shortened(statement.sql, this.#maxSqlBytes));
    this.#trace.sql(`${this.name}: ran ${duration} on ${textOfName(name)}: ${text}`);
  }

  /** A message of the answer is written. */
  replies(response: Response): void {
    this.#answer = response;
  }

  /** The answer is complete. */
  answered(open: TracedDatabase | undefined): void {
    const { requests } = this.#trace;
    if (requests === undefined) return;
    const duration = milliseconds(this.#clock.now() - this.#arrivedAt);
    const rows = this.#reads ? counted(open?.tally.rowsSent ?? 0, 'row') : 'done';
    const answer = this.#answer;
    const text = answer === undefined || answer.kind === 'rows' ? rows : describeFields(answer);
    requests(`${this.name}: answered after ${duration}: ${text}`);
  }

  #describe(request: Request, open: TracedDatabase | undefined): string {
    const sql =
      'sql' in request
        ? request.sql
        : 'parameters' in request
          ? open?.statements.prepared.find(request.statement)?.sql
          : undefined;
    if (sql === undefined) return describeFields(request);
    const database = open === undefined ? '' : ` on ${textOfName(open.name)}`;
    return `${request.kind}${database}: ${oneLine(shortened(sql, this.#maxSqlBytes))}`;
  }
}

/** Fields that are left out: they say nothing (the id of a database is always 0), are shown in another way, or may be secret. */
const hiddenFields = [
  'kind',
  'schema',
  'unused',
  'flags',
  'vfs',
  'database',
  'parameters',
  'user',
  'password',
];

/** For example `add id=4 address=10.0.0.4:9001`. A field with the name of the message is shown without it: `statement 0`. */
function describeFields(message: { readonly kind: string }): string {
  const fields = Object.entries(message)
    .filter(([name, value]) => value !== undefined && !hiddenFields.includes(name))
    .map(([name, value]) => {
      const text = Array.isArray(value) ? value.length : value;
      if (name === message.kind) return ` ${text}`;
      return ` ${name}=${name === 'filename' ? textOfName(String(text)) : text}`;
    });
  return `${message.kind}${fields.join('')}`;
}

function describeParameters(parameters: Parameters): string {
  try {
    return decodeParameters(parameters).map(describeValue).join(', ') || 'no parameters';
  } catch (error) {
    if (error instanceof WireError) return error.message;
    throw error;
  }
}

function describeValue(value: Value): string {
  if (value.type === 'null') return 'NULL';
  if (value.type === 'blob') {
    const { length } = value.value;
    const bytes = Buffer.from(value.value.subarray(0, maxValueLength / 2)).toString('hex');
    return length > maxValueLength / 2 ? `x'${bytes}…' (${length} B)` : `x'${bytes}'`;
  }
  if (typeof value.value !== 'string') return String(value.value);
  const { length } = value.value;
  const text = value.value.slice(0, maxValueLength).replaceAll("'", "''");
  return length > maxValueLength ? `'${text}…' (${length} characters)` : `'${text}'`;
}

/** Line breaks, and the blanks around them, as one blank. */
function oneLine(sql: string): string {
  return sql.trim().replace(/\s*\n\s*/g, ' ');
}
