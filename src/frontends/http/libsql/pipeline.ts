import { mayBegin } from '../../../base/sql-kinds.ts';
import { isSingle } from '../../../base/sql-statements.ts';
import { enclosed, joined, type Text } from '../../../formats/long-text.ts';
import type { Place } from '../../../gateway/sessions/connection-limits.ts';
import { noParameters } from '../../../protocol/parameters.ts';
import { stepWork, syncOrInSlices, type Work } from '../../../runtime/slices/time-slice.ts';
import { memoryOf } from '../../forwarding/bound-statement.ts';
import type { ClientSession } from '../../forwarding/client-session.ts';
import { TransactionLost } from '../../forwarding/outcomes.ts';
import { runSteps } from '../../forwarding/run-steps.ts';
import { noReader } from '../../forwarding/wire-session.ts';
import { shown, sqlText } from '../body/values.ts';
import type { HeldMemory } from '../held-memory.ts';
import { HttpError, malformed } from '../http-error.ts';
import { toClientError } from '../sql/client-error.ts';
import type { ResponseSize } from '../sql/response-size.ts';
import { runScript } from '../sql/run-script.ts';
import { runStatement } from './arguments.ts';
import { runBatch, type StepRunner, stepsFrom } from './batch.ts';
import { conditionFrom } from './condition.ts';
import { EffectRecorder } from './effect-recorder.ts';
import { type Fields, fieldsOf, textOf } from './input.ts';
import { ResultText } from './result.ts';
import { type Statement, sqlFrom, statementFrom } from './statement.ts';
import type { StoredTexts } from './stored-texts.ts';

/** A session that a libSQL client uses across one or more HTTP requests. */
export interface Stream {
  readonly session: ClientSession;
  readonly texts: StoredTexts;
  /** Whether the client has closed the stream. */
  closed: boolean;
  /** Held during a request or a transaction, and parked while only temporary tables remain. */
  place?: Place | undefined;
  /** The id of the baton that the stream's latest request presented. */
  usedBaton?: string;
  /** Closes the connection of the stream's latest request. Set until the stream is parked. */
  disconnect?: (() => void) | undefined;
}

export interface PipelineOptions {
  readonly size: ResponseSize;
  readonly memory: HeldMemory;
  /** See `toClientError`. */
  readonly extendedCodes: boolean;
  /**
   * Whether the pipeline closes the stream, but its driver will continue on a new one as if that had
   * not happened. A transaction must then not appear to remain open.
   */
  readonly hidesClose?: boolean;
  /** Returns true if the client closes the stream without running other SQL on it. */
  readonly closesNext: () => boolean;
  /** Resolves once `closesNext` can tell. Absent if all the client's requests arrive together. */
  readonly untilNextKnown?: () => Promise<void>;
}

/** The memory overhead of one result, excluding its rows. */
const resultBytes = 200;

/** The header in which some drivers name themselves. */
export const driverHeader = 'x-libsql-client-version';

const closedByDriver =
  'the driver closes its connection after this statement, so the transaction was rolled back: start transactions with BEGIN, not SAVEPOINT';

/**
 * See `PipelineOptions.hidesClose`. The Rust driver, which Python's `libsql` wraps, closes its stream
 * whenever it expects no transaction to be open, but keeps the autocommit state from just before.
 * After a SAVEPOINT or a failed COMMIT, its next statements would commit one by one.
 * @param driver the value of `driverHeader`
 */
export function hidesClose(driver: unknown, requests: readonly unknown[]): boolean {
  if (typeof driver !== 'string' || !driver.startsWith('libsql-remote-')) return false;
  const types = requests.map((request) => (request as Fields | null)?.type);
  return (
    types.length === 3 &&
    types[0] === 'batch' &&
    types[1] === 'get_autocommit' &&
    types[2] === 'close'
  );
}

/** Returns true if a pipeline has only one request that runs SQL, and closes its stream. */
export function closesAfterOne(requests: readonly unknown[]): boolean {
  const types = requests.map((request) => (request as Fields | null)?.type);
  const running = types.filter(
    (type) => type === 'execute' || type === 'batch' || type === 'sequence',
  );
  return running.length === 1 && types.includes('close');
}

/**
 * Finds the mistakes that fail a whole pipeline rather than one request, before anything has run.
 * @throws HttpError
 */
export function* checkPipeline(requests: readonly unknown[]): Work<void> {
  for (const [i, request] of requests.entries()) {
    const { batch, type } = (request ?? {}) as Fields;
    if (type === 'close' && i < requests.length - 1)
      throw malformed('close must be the last request of a pipeline');
    const steps = (batch as Fields | undefined)?.steps;
    if (type !== 'batch' || !Array.isArray(steps)) continue;
    for (const [j, step] of steps.entries())
      yield conditionFrom(step?.condition, j).terms * stepWork;
  }
}

/**
 * Executes the requests of a pipeline and returns their results as JSON. If a request fails, its
 * error takes the place of its result.
 */
export async function runPipeline(
  stream: Stream,
  requests: readonly unknown[],
  options: PipelineOptions,
): Promise<Text[]> {
  const results: Text[] = [];
  const errorJson = (error: unknown): string =>
    `{"type":"error","error":${errorText(error, options)}}`;
  const actions: Action[] = [];
  const run = async (i: number): Promise<void> => {
    try {
      options.size.keep(resultBytes);
      const action = actions[i] ?? syncOrInSlices(actionOf(requests[i], stream, options));
      actions[i] = action instanceof Promise ? await action : action;
      const response = await actions[i]();
      results[i] = enclosed('{"type":"ok","response":', response, '}');
    } catch (error) {
      if (error instanceof TransactionLost) throw error;
      results[i] = errorJson(error);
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
    // The remaining requests may depend on the lost transaction, so none of them is executed.
    const text = errorJson(error);
    for (let i = 0; i < requests.length; i++) results[i] ??= text;
    stream.closed ||= requests.some((request) => (request as Fields | null)?.type === 'close');
  }
  return results;
}

/** Executes one request, and returns the response as JSON. It may be retried on the next leader. */
export type Action = () => Promise<Text> | Text;

/**
 * Parses a request into an action. Requests that store or delete SQL texts take effect here, during
 * parsing, rather than in the action. An action that is retried therefore uses the same SQL as on
 * its first attempt.
 */
export function* actionOf(input: unknown, stream: Stream, options: PipelineOptions): Work<Action> {
  try {
    if (stream.closed) throw malformed('the stream is closed');
    return yield* validActionOf(fieldsOf(input, 'a request'), stream, options);
  } catch (error) {
    return () => Promise.reject(error);
  }
}

/** @throws HttpError */
function* validActionOf(request: Fields, stream: Stream, options: PipelineOptions): Work<Action> {
  const { session, texts } = stream;
  const { memory, size } = options;
  const unlessLoneBegin = (statements: readonly { sql: string }[], action: Action): Action =>
    statements.every(({ sql }) => mayBegin(sql) && isSingle(sql))
      ? beginAction(session, action, options)
      : action;
  switch (request.type) {
    case 'execute': {
      const statement = yield* statementFrom(request.stmt, texts);
      size.keep(memoryOf(statement));
      return unlessLoneBegin([statement], async () =>
        enclosed('{"type":"execute","result":', await resultOf(session, statement, options), '}'),
      );
    }
    case 'batch': {
      const steps = yield* stepsFrom(request.batch, texts, memory);
      const wantsEffects = fieldsOf(request.batch, 'a batch').want_effects === true;
      return unlessLoneBegin(
        steps.map(({ statement }) => statement),
        async () => {
          const runner = new BatchResult(session, options, steps.length, wantsEffects);
          await runBatch(session, steps, runner);
          session.abortIfRollbackUnnoticed();
          if (options.hidesClose && session.inTransaction) {
            await session.run('ROLLBACK', noParameters, noReader);
            if (!runner.hasFailed) throw malformed(closedByDriver);
          }
          return enclosed('{"type":"batch","result":', runner.text(), '}');
        },
      );
    }
    case 'sequence': {
      const sql = sqlFrom(request, texts);
      return unlessLoneBegin([{ sql }], async () => {
        size.begin('');
        await runScript(session, sql, memory, size).finally(() =>
          session.abortIfRollbackUnnoticed(),
        );
        return '{"type":"sequence"}';
      });
    }
    case 'describe': {
      const sql = sqlFrom(request, texts);
      return async () => {
        size.begin('');
        const result = await described(session, sql);
        size.keep(result.length);
        return `{"type":"describe","result":${result}}`;
      };
    }
    case 'store_sql':
      texts.set(request.sql_id, sqlText(textOf(request.sql, 'sql')));
      return () => '{"type":"store_sql"}';
    case 'close_sql':
      texts.delete(request.sql_id);
      return () => '{"type":"close_sql"}';
    case 'get_autocommit':
      return () => `{"type":"get_autocommit","is_autocommit":${!session.inTransaction}}`;
    case 'close':
      stream.closed = true;
      session.finish();
      return () => '{"type":"close"}';
    default:
      throw malformed(`unknown request type ${shown(request.type)}`);
  }
}

/**
 * Makes a request that only begins a transaction fail if its stream closes next. The client means
 * the transaction for its later statements, which would commit one by one on other streams.
 */
function beginAction(session: ClientSession, begin: Action, options: PipelineOptions): Action {
  return async () => {
    const wasOpen = session.inTransaction;
    // Wait first, so that no write lock is held meanwhile.
    if (!wasOpen) await options.untilNextKnown?.();
    const response = await begin();
    if (wasOpen || !session.inTransaction || !options.closesNext()) return response;
    const message =
      "the transaction would end with this request, which closes its connection: use the driver's transaction() or batch() instead of executing BEGIN";
    throw new HttpError(400, 'MISSING_COMMIT', message);
  };
}

async function resultOf(
  session: ClientSession,
  statement: Statement,
  { size }: PipelineOptions,
): Promise<Text> {
  size.begin(statement.sql);
  const result = new ResultText(size, statement.wantsRows);
  return result.end(await runStatement(session, statement, result));
}

function errorText(error: unknown, { extendedCodes, size }: PipelineOptions): string {
  const text = JSON.stringify(toClientError(error, extendedCodes));
  size.keep(text.length);
  return text;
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
  /** The JSON of each step's result and error. For a step that did not run, both are null. */
  readonly #results: Text[];
  readonly #errors: string[];
  readonly #recorder: EffectRecorder | undefined;

  constructor(
    session: ClientSession,
    options: PipelineOptions,
    count: number,
    wantsEffects: boolean,
  ) {
    this.#session = session;
    this.#options = options;
    this.#results = new Array(count).fill('null');
    this.#errors = new Array(count).fill('null');
    this.#recorder = wantsEffects ? new EffectRecorder(session, count) : undefined;
  }

  async run(step: number, statement: Statement): Promise<void> {
    this.#options.size.keep(resultBytes);
    const run = () => resultOf(this.#session, statement, this.#options);
    this.#results[step] = await (this.#recorder?.observe(step, run) ?? run());
  }

  failed(step: number, error: unknown): void {
    this.#errors[step] = errorText(error, this.#options);
  }

  get roomBytes(): number {
    return this.#options.size.roomBytes;
  }

  get hasFailed(): boolean {
    return this.#errors.some((error) => error !== 'null');
  }

  rewind(step: number): boolean {
    this.#results.fill('null', step);
    this.#errors.fill('null', step);
    this.#recorder?.rewind(step);
    return true;
  }

  /** Returns the result of the batch as JSON. */
  text(): Text {
    const lists = [joined(this.#results, ','), joined(this.#errors, ',')];
    const effects = this.#recorder ? `,"effects":${JSON.stringify(this.#recorder.effects)}` : '';
    return enclosed('{"step_results":[', joined(lists, '],"step_errors":['), `]${effects}}`);
  }
}
