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
import type { Wait } from '../../sql/waiter.ts';
import type { Tally } from '../execution/context.ts';
import { shortened } from '../statements/shortened.ts';
import type { WaitTrace } from '../waiting/task.ts';

/** In the trace, string and blob parameters are truncated to this many characters. */
const maxValueLength = 100;

/** The parts of a session's database that the trace uses. */
export interface TracedDatabase {
  readonly name: string;
  readonly engine: Engine;
  readonly statements: { readonly prepared: { find(id: number): Statement | undefined } };
  readonly tally: Tally;
}

export interface RequestTraceDependencies {
  readonly trace: Trace;
  readonly clock: Clock;
  /** The connection id, which appears on every line of the trace. */
  readonly connection: number;
  /** SQL text in the trace is truncated to this many bytes. */
  readonly maxSqlBytes: number;
}

/** Traces one connection: each request, what it waited for, and its response. */
export class RequestTrace implements WaitTrace {
  readonly #trace: Trace;
  readonly #clock: Clock;
  readonly #connection: number;
  readonly #maxSqlBytes: number;
  #request = 0;
  #arrivedAt = 0 as Instant;
  /** When the running statement started, or last resumed after a wait. */
  #runsSince = 0 as Instant;
  #awaited: string | undefined;
  #waitsSince = 0 as Instant;
  #response: Response | undefined;
  #reads = false;

  constructor({ trace, clock, connection, maxSqlBytes }: RequestTraceDependencies) {
    this.#trace = trace;
    this.#clock = clock;
    this.#connection = connection;
    this.#maxSqlBytes = maxSqlBytes;
  }

  /** The prefix of every line about the current request. */
  get name(): string {
    return `connection ${this.#connection} request ${this.#request}`;
  }

  /** Traces a new connection from `address`. */
  connected(address: string): void {
    this.#trace.requests?.(`connection ${this.#connection}: from ${address}`);
  }

  /** Traces input that is not a valid protocol message. */
  malformed({ message }: WireError): void {
    this.#trace.requests?.(`connection ${this.#connection}: sent a malformed message: ${message}`);
  }

  /** Traces the end of the session. */
  ended(): void {
    this.#trace.requests?.(`connection ${this.#connection}: ended`);
  }

  /** Traces that responses are paused because the client is reading too slowly. */
  pausedForClient(bufferedBytes: number): void {
    this.#trace.requests?.(
      `connection ${this.#connection}: paused until the client reads ${bufferedBytes} B of responses`,
    );
  }

  /** Called when a request has arrived, before it is decoded. */
  arrives(): void {
    this.#request++;
    this.#response = undefined;
    this.#reads = false;
    this.#arrivedAt = this.#clock.now();
    this.#runsSince = this.#arrivedAt;
  }

  /** Traces a decoded request as it starts. */
  begins(request: Request, open: TracedDatabase | undefined): void {
    const { requests, parameters } = this.#trace;
    const { kind } = request;
    this.#reads = kind === 'query' || kind === 'querySql' || kind === 'run';
    requests?.(`${this.name}: ${this.#describe(request, open)}`);
    if (parameters === undefined || !('parameters' in request)) return;
    parameters(`${this.name}: ${describeParameters(request.parameters)}`);
  }

  /**
   * Traces the start of a wait. `awaited` is undefined for a wait of one event loop turn, which is
   * not traced.
   */
  waits({ awaited }: Wait): void {
    this.#awaited = awaited;
    if (awaited === undefined) return;
    this.#waitsSince = this.#clock.now();
    this.#trace.requests?.(`${this.name}: waits for ${awaited}`);
  }

  /** Traces the end of a wait. */
  resumed(): void {
    this.#runsSince = this.#clock.now();
    if (this.#awaited === undefined) return;
    const waited = milliseconds(this.#runsSince - this.#waitsSince);
    this.#trace.requests?.(`${this.name}: waited ${waited} for ${this.#awaited}`);
    this.#awaited = undefined;
  }

  /** Traces a statement that ran to completion, or until the client interrupted it. */
  ran(statement: Statement | undefined, { engine, name }: TracedDatabase): void {
    const now = this.#clock.now();
    const duration = milliseconds(now - this.#runsSince);
    this.#runsSince = now;
    // Skip the line if the engine has failed, since it can no longer return the statement's SQL.
    if (this.#trace.sql === undefined || statement === undefined || engine.broken) return;
    const text = oneLine(shortened(statement.sql, this.#maxSqlBytes));
    this.#trace.sql(`${this.name}: ran ${duration} on ${textOfName(name)}: ${text}`);
  }

  /** Called for each message of the response. */
  replies(response: Response): void {
    this.#response = response;
  }

  /** Traces the completed response. */
  responded(open: TracedDatabase | undefined): void {
    const { requests } = this.#trace;
    if (requests === undefined) return;
    const duration = milliseconds(this.#clock.now() - this.#arrivedAt);
    const rows = this.#reads ? counted(open?.tally.rowsSent ?? 0, 'row') : 'done';
    const response = this.#response;
    const text =
      response === undefined || response.kind === 'rows' ? rows : describeFields(response);
    requests(`${this.name}: responded after ${duration}: ${text}`);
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

/**
 * Fields omitted from the trace because they are uninformative (the database id is always 0), shown
 * elsewhere, or potentially secret.
 */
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

/**
 * Formats a message for the trace, for example as `add id=4 address=10.0.0.4:9001`. If a field has
 * the same name as the message kind, the name is printed only once: `statement 0` rather than
 * `statement statement=0`.
 */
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

/** Collapses each line break and the whitespace around it into a single space. */
function oneLine(sql: string): string {
  return sql.trim().replace(/\s*\n\s*/g, ' ');
}
