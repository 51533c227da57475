import type { AnswerSize } from '../sessions/answer-size.ts';
import { runBound } from '../sessions/bound-statement.ts';
import type { ClientSession } from '../sessions/client-session.ts';
import { TransactionLost } from '../sessions/outcomes.ts';
import { runScript } from '../sessions/run-script.ts';
import { runSteps } from '../sessions/run-steps.ts';
import { toldError } from '../sessions/told-error.ts';
import { runBatch, type StepRunner, stepsFrom } from './batch.ts';
import { type Fields, fieldsOf, malformed, textOf } from './input.ts';
import { ResultText } from './result.ts';
import { type Statement, type StoredTexts, sqlFrom, statementFrom } from './statement.ts';

/** A session that a client of libSQL uses for one or more HTTP requests. */
export interface Stream {
  readonly session: ClientSession;
  readonly texts: StoredTexts;
  /** The client has closed it. */
  closed: boolean;
}

/** How the requests of a pipeline are answered. */
export interface PipelineOptions {
  readonly size: AnswerSize;
  /** See `toldError`. */
  readonly extendedCodes: boolean;
}

/** Carries out the requests of a pipeline. Returns the results as JSON: an error of one request is its result. */
export async function runPipeline(
  stream: Stream,
  requests: readonly unknown[],
  options: PipelineOptions,
): Promise<string[]> {
  const results: string[] = [];
  const told = (error: unknown): string =>
    `{"type":"error","error":${JSON.stringify(toldError(error, options.extendedCodes))}}`;
  const actions: Action[] = [];
  const run = async (i: number): Promise<void> => {
    try {
      actions[i] ??= actionOf(requests[i], stream, options);
      const response = await actions[i]();
      results[i] = `{"type":"ok","response":${response}}`;
    } catch (error) {
      if (error instanceof TransactionLost) throw error;
      results[i] = told(error);
    }
  };
  const rewind = (step: number): boolean => {
    results.length = Math.min(step, results.length);
    return true;
  };
  try {
    await runSteps(stream.session, { count: requests.length, run, rewind });
  } catch (error) {
    if (!(error instanceof TransactionLost)) throw error;
    // The later requests may rely on the transaction, so none of them is carried out.
    const text = told(error);
    for (let i = 0; i < requests.length; i++) results[i] ??= text;
  }
  return results;
}

/** Carries out one request, and returns the response as JSON. It may run again on the next leader. */
type Action = () => Promise<string> | string;

/** Reads a request. The stored texts change here and only once, so an action that runs again has the SQL that it had. */
function actionOf(input: unknown, stream: Stream, options: PipelineOptions): Action {
  try {
    if (stream.closed) throw malformed('the stream is closed');
    return validActionOf(fieldsOf(input, 'a request'), stream, options);
  } catch (error) {
    return () => Promise.reject(error);
  }
}

/** @throws HttpError */
function validActionOf(request: Fields, stream: Stream, options: PipelineOptions): Action {
  const { session, texts } = stream;
  switch (request.type) {
    case 'execute': {
      const statement = statementFrom(request.stmt, texts);
      return async () =>
        `{"type":"execute","result":${await resultOf(session, statement, options)}}`;
    }
    case 'batch': {
      const steps = stepsFrom(request.batch, texts);
      return async () => {
        const runner = new BatchResult(session, options);
        await runBatch(session, steps, runner);
        return `{"type":"batch","result":${runner.text(steps.length)}}`;
      };
    }
    case 'sequence': {
      const sql = sqlFrom(request, texts);
      return () => runScript(session, sql).then(() => '{"type":"sequence"}');
    }
    case 'describe': {
      const sql = sqlFrom(request, texts);
      return async () => `{"type":"describe","result":${await described(session, sql)}}`;
    }
    case 'store_sql':
      texts.set(request.sql_id, textOf(request.sql, 'sql'));
      return () => '{"type":"store_sql"}';
    case 'close_sql':
      texts.delete(request.sql_id);
      return () => '{"type":"close_sql"}';
    case 'get_autocommit':
      return () => `{"type":"get_autocommit","is_autocommit":${!session.inTransaction}}`;
    case 'close':
      stream.closed = true;
      session.close();
      return () => '{"type":"close"}';
    default:
      throw malformed(`there is no request of the type ${String(request.type)}`);
  }
}

async function resultOf(
  session: ClientSession,
  statement: Statement,
  { size }: PipelineOptions,
): Promise<string> {
  size.begin(statement.sql);
  const result = new ResultText(size, statement.wantsRows);
  return result.end(await runBound(session, statement, result));
}

async function described(session: ClientSession, sql: string): Promise<string> {
  const { columns, explains, parameters, readOnly } = await session.inspect(sql);
  return JSON.stringify({
    params: parameters.map((name) => ({ name: name || null })),
    cols: columns.map(({ name, declaredType }) => ({ name, decltype: declaredType || null })),
    is_explain: explains === 1,
    is_readonly: readOnly === 1,
  });
}

/** Collects the results of a batch. */
class BatchResult implements StepRunner {
  readonly #session: ClientSession;
  readonly #options: PipelineOptions;
  /** A step that did not run has neither a result nor an error. */
  readonly #steps: { result?: string; error?: string }[] = [];

  constructor(session: ClientSession, options: PipelineOptions) {
    this.#session = session;
    this.#options = options;
  }

  async run(step: number, statement: Statement): Promise<void> {
    this.#steps[step] = { result: await resultOf(this.#session, statement, this.#options) };
  }

  failed(step: number, error: unknown): void {
    const told = toldError(error, this.#options.extendedCodes);
    this.#steps[step] = { error: JSON.stringify(told) };
  }

  rewind(step: number): boolean {
    this.#steps.length = Math.min(step, this.#steps.length);
    return true;
  }

  /** The result of a batch with so many steps, as JSON. */
  text(count: number): string {
    const each = (of: 'result' | 'error'): string =>
      Array.from({ length: count }, (_, i) => this.#steps[i]?.[of] ?? 'null').join(',');
    return `{"step_results":[${each('result')}],"step_errors":[${each('error')}]}`;
  }
}
