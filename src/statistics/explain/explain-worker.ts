import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { DqliteError, Failure, UsageError } from '../../base/errors.ts';
import { system } from '../../runtime/native/system.ts';
import { keepCompiledCode } from '../../runtime/process/compiled-code.ts';
import { withLateTierUp } from '../../runtime/process/late-tier-up.ts';
import type { Schema } from '../../schema/schema.ts';
import type { EngineLimits } from '../../sql/engines/limits.ts';
import { type EngineName, loadEngine, richestEngine } from '../../sql-loader/engine-loader.ts';
import { statementPriority } from '../../sql-loader/statement-priority.ts';
import { explain } from './explain.ts';
import type { Explanation } from './explanation.ts';

// The thread that explains one statement, in a SQLite instance of its own.

/** The `workerData` of the thread. */
export interface ExplainJob {
  readonly schema: Schema;
  readonly sql: string;
  /** A user's build of SQLite, if the server runs one. */
  readonly engine?: EngineName | undefined;
  /** The size to which SQLite's memory may grow. */
  readonly heapBytes: number;
  readonly limits?: Partial<Pick<EngineLimits, 'statementBytes'>>;
}

/** Asks the parent to run queries. It sends their results, and then sets `answered` to 1. */
export interface MeasureRequest {
  readonly queries: readonly string[];
  readonly answered: Int32Array;
}

/** The last message that the thread sends. */
export type ExplainOutcome =
  { readonly explanation: Explanation } | { readonly problem: string; readonly isUsage: boolean };

function measure(queries: readonly string[]): readonly (readonly number[])[] {
  if (queries.length === 0 || parentPort === null) return [];
  const answered = new Int32Array(new SharedArrayBuffer(4));
  parentPort.postMessage({ queries, answered } satisfies MeasureRequest);
  Atomics.wait(answered, 0, 0);
  return receiveMessageOnPort(parentPort)?.message;
}

function outcomeOf(job: ExplainJob): ExplainOutcome {
  const { heapBytes, limits, schema, sql } = job;
  const name = job.engine ?? richestEngine();
  let lacksMemory = false;
  const mayGrow = (_: number, sizeBytes: number): boolean => {
    lacksMemory = sizeBytes > heapBytes;
    return !lacksMemory;
  };
  try {
    const engine = withLateTierUp(() => loadEngine(name, { ...limits, mayGrow }))();
    return { explanation: explain(engine, schema, sql, measure) };
  } catch (error) {
    if (lacksMemory) return { problem: 'the statement is too complex to explain', isUsage: false };
    const isUsage = error instanceof UsageError;
    if (!(isUsage || error instanceof Failure || error instanceof DqliteError)) throw error;
    return { problem: error.message, isUsage };
  }
}

// A plan is never urgent.
system.setThreadPriority(statementPriority);
const result = outcomeOf(workerData);
// The thread is terminated once it has reported.
if ('explanation' in result) keepCompiledCode();
parentPort?.postMessage(result);
