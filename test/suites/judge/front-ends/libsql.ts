import { type LibsqlRequest, statement as libsqlStatement } from '../../../support/libsql.ts';
import { isText } from '../program.ts';
import type { Statement, Value } from '../statements.ts';
import { type FrontEnd, failureOfHttp, type Seen, type Told, textOf } from '../told.ts';
import { type HttpResponse, type Place, post } from './place.ts';

// biome-ignore lint/suspicious/noExplicitAny: the judge validates the responses
type Json = any;

const close = { type: 'close' };

/** A query whose result is too large for a connection's buffers. */
const manyRows = `WITH RECURSIVE c(x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c WHERE x < 20000)
  SELECT printf('%.*c', 300, 'x') FROM c`;

/** Drives a libSQL stream, sending each request to a random server. */
export class LibsqlFrontEnd implements FrontEnd {
  readonly #place: Place;
  readonly #usesCursors: boolean;
  #baton: string | null = null;
  /**
   * Whether the last request failed with a transaction conflict. If so, this front end skips its
   * occasional extra query through an abandoned cursor, because that query would change the
   * responses to the next statements.
   */
  #hasConflict = false;

  constructor(place: Place, usesCursors: boolean) {
    this.#place = place;
    this.#usesCursors = usesCursors;
  }

  get hasSession(): boolean {
    return this.#baton !== null;
  }

  async send(statements: readonly Statement[], underWay: () => Promise<void>): Promise<Told[]> {
    const told = await this.#send(statements, underWay);
    this.#hasConflict = told.some(({ error }) => error?.includes('database is locked'));
    return told;
  }

  async #send(statements: readonly Statement[], underWay: () => Promise<void>): Promise<Told[]> {
    const { random, note } = this.#place;
    if (this.#usesCursors && this.hasSession && random.int(0, 100) === 0 && !this.#hasConflict) {
      note('after a cursor that was dropped half-read');
      const dropped = await this.#dropCursor();
      if (dropped !== undefined) return [dropped];
    }
    void underWay();
    if (this.#usesCursors) return this.#cursor(statements);
    const form = random.int(0, 2);
    if (form === 0 && statements.every(isText)) return this.#sequence(statements);
    return form === 1 ? this.#batch(statements) : this.#executes(statements);
  }

  async endSession(): Promise<void> {
    if (this.hasSession) await this.#post('pipeline', { requests: [close] });
    this.#baton = null;
  }

  /**
   * Sends each statement as a separate request in one libSQL pipeline, so that it runs even if the
   * others fail. The first statement is sent with `store_sql`, under an id that every stream
   * reuses.
   */
  async #executes(statements: readonly Statement[]): Promise<Told[]> {
    const [{ sql, args }, ...others] = statements.map(stmtOf) as [Json, ...Json[]];
    const results = await this.#pipeline([
      { type: 'store_sql', sql_id: 1, sql },
      ...[{ sql_id: 1, args }, ...others].map((stmt) => ({ type: 'execute', stmt })),
      { type: 'close_sql', sql_id: 1 },
    ]);
    if (!Array.isArray(results)) return [{ statements, goesOn: true, ...results }];
    return statements.map((one, at) =>
      toldOf(one, results[at + 1].response?.result, results[at + 1].error),
    );
  }

  async #sequence(statements: readonly Statement[]): Promise<Told[]> {
    this.#place.note('as a sequence');
    const results = await this.#pipeline([{ type: 'sequence', sql: textOf(statements) }]);
    if (!Array.isArray(results)) return [{ statements, ...results }];
    const [{ error }] = results;
    return [
      error === undefined
        ? { statements, outcome: 'done' }
        : { statements, ...failureOfHttp(error) },
    ];
  }

  async #batch(statements: readonly Statement[]): Promise<Told[]> {
    this.#place.note('as a batch');
    const results = await this.#pipeline([{ type: 'batch', batch: batchOf(statements) }]);
    if (!Array.isArray(results)) return [{ statements, ...results }];
    const [{ error, response }] = results;
    if (error !== undefined) return [{ statements, ...failureOfHttp(error) }];
    const { step_results: stepResults, step_errors: stepErrors } = response.result;
    const failed = stepErrors.findIndex((one: Json) => one !== null);
    const ran = failed < 0 ? statements : statements.slice(0, failed + 1);
    return ran.map((one, at) => toldOf(one, stepResults[at], stepErrors[at] ?? undefined));
  }

  async #cursor(statements: readonly Statement[]): Promise<Told[]> {
    const response = await this.#post('cursor', { batch: batchOf(statements) });
    if (response.status !== 200) return [{ statements, ...failureOfResponse(response) }];
    const [head, ...entries] = linesOf(response);
    this.#baton = response.isWhole ? head.baton : null;
    const told: Told[] = [];
    let rows: Json[] = [];
    for (const entry of entries) {
      const statement = statements[told.length] as Statement;
      if (entry.type === 'step_begin') rows = [];
      else if (entry.type === 'row') rows.push(entry.row);
      else if (entry.type === 'step_end') told.push(toldOf(statement, { ...entry, rows }));
      else if (entry.type === 'step_error')
        return [...told, toldOf(statement, undefined, entry.error)];
      else if (entry.type !== 'replication_index')
        return [
          ...told,
          { statements: statements.slice(told.length), ...failureOfHttp(entry.error) },
        ];
    }
    if (told.length === statements.length && response.isWhole) return told;
    return [
      ...told,
      {
        statements: statements.slice(told.length),
        outcome: 'unknown',
        error: 'the cursor ends early',
      },
    ];
  }

  /**
   * Opens a cursor and abandons it after the line with the baton (the stream's continuation token),
   * as Python's `fetchone()` does. Returns a failure only if the stream was lost.
   */
  async #dropCursor(): Promise<Told | undefined> {
    const batch = batchOf([{ sql: manyRows }]);
    const response = await this.#post('cursor', { batch }, (text) => text.includes('\n'));
    const [head, entry] = response.status === 200 ? linesOf(response) : [];
    if (head === undefined) return { statements: [], ...failureOfResponse(response) };
    this.#baton = head.baton;
    return entry?.error && { statements: [], ...failureOfHttp(entry.error) };
  }

  async #pipeline(requests: readonly LibsqlRequest[]) {
    const response = await this.#post('pipeline', { requests });
    if (response.status !== 200 || !response.isWhole) return failureOfResponse(response);
    const { baton, results } = JSON.parse(response.body);
    this.#baton = baton;
    return results as Json[];
  }

  /**
   * Posts a request with the current baton (the stream's continuation token), which is valid for
   * one request only.
   */
  #post(path: string, body: object, isEnough?: (text: string) => boolean): Promise<HttpResponse> {
    const baton = this.#baton;
    this.#baton = null;
    return post(this.#place, `/v3/${path}`, { baton, ...body }, isEnough);
  }
}

function stmtOf({ sql, args = [] }: Statement) {
  return libsqlStatement(sql, ...args);
}

/** Builds a batch in which each step runs only if the previous one succeeded. */
function batchOf(statements: readonly Statement[]) {
  const steps = statements.map((one, at) => ({
    stmt: stmtOf(one),
    condition: at === 0 ? null : { type: 'ok', step: at - 1 },
  }));
  return { steps };
}

function linesOf({ body }: HttpResponse): Json[] {
  return body
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line));
}

function failureOfResponse({ body, isWhole }: HttpResponse) {
  return isWhole
    ? failureOfHttp(JSON.parse(body))
    : ({ outcome: 'unknown', error: 'no whole answer' } as const);
}

function toldOf(statement: Statement, result: Json, error?: Json): Told {
  if (error !== undefined) return { statements: [statement], ...failureOfHttp(error) };
  const fromJson = ({ type, value }: Json): Value =>
    type === 'integer' ? Number(value) : (value ?? null);
  const seen: Seen = {
    rows: result.rows.map((row: Json[]) => row.map(fromJson)),
    changes: result.affected_row_count,
    lastId: result.last_insert_rowid === null ? undefined : Number(result.last_insert_rowid),
  };
  return { statements: [statement], outcome: 'done', seen: [seen] };
}
