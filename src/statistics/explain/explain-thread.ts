import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { Failure, UsageError } from '../../base/errors.ts';
import { internalHint } from '../../base/sql-hints.ts';
import type { Query } from '../../schema/schema.ts';
import type { ExplainJob, ExplainOutcome, MeasureRequest } from './explain-worker.ts';
import type { Explanation } from './explanation.ts';

/** The worker's entry point: TypeScript when running from source, and JavaScript when compiled. */
const workerEntry = new URL(
  import.meta.url.endsWith('.ts') ? './explain-worker.ts' : './explain-worker.cjs',
  import.meta.url,
);

/**
 * Runs `explain` on a thread that has no access to any database, and that ends with the call. No
 * statement can therefore change anything, block the caller or leave memory behind.
 * @param query runs the queries that sample the database's rows
 * @throws UsageError or Failure as `explain` does, or the signal's reason
 */
export async function explainOnThread(
  job: ExplainJob,
  query: Query,
  signal: AbortSignal,
): Promise<Explanation> {
  signal.throwIfAborted();
  const worker = new Worker(workerEntry, { name: 'explain', workerData: job });
  try {
    for (;;) {
      const [message] = (await once(worker, 'message', { signal })) as [
        ExplainOutcome | MeasureRequest,
      ];
      if ('explanation' in message) return message.explanation;
      if ('problem' in message) throw new (message.isUsage ? UsageError : Failure)(message.problem);
      worker.postMessage(await numbersOf(message.queries, query));
      Atomics.store(message.answered, 0, 1);
      Atomics.notify(message.answered, 0);
    }
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  } finally {
    await worker.on('error', () => {}).terminate();
  }
}

async function numbersOf(queries: readonly string[], query: Query): Promise<number[][]> {
  const results: number[][] = [];
  for (const sql of queries) {
    const numbers: number[] = [];
    // The plan is worth showing even if a sample cannot be read.
    await query(internalHint + sql, (row) => {
      numbers.push(...row.map((value) => (value.type === 'null' ? 0 : Number(value.value))));
    }).catch(() => {});
    results.push(numbers);
  }
  return results;
}
