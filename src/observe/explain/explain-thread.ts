import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { Failure, UsageError } from '../../base/errors.ts';
import type { ExplainJob, ExplainOutcome } from './explain-worker.ts';
import type { Explanation } from './explanation.ts';

/** The worker's entry point: TypeScript when running from source, and JavaScript when compiled. */
const workerEntry = new URL(
  import.meta.url.endsWith('.ts') ? './explain-worker.ts' : './explain-worker.js',
  import.meta.url,
);

/**
 * Runs `explain` on a thread that has no access to any database, and that ends with the call. No
 * statement can therefore change anything, block the caller or leave memory behind.
 * @throws UsageError or Failure as `explain` does, or the signal's reason
 */
export async function explainOnThread(job: ExplainJob, signal: AbortSignal): Promise<Explanation> {
  signal.throwIfAborted();
  const worker = new Worker(workerEntry, { name: 'explain', workerData: job });
  try {
    const [outcome] = (await once(worker, 'message', { signal })) as [ExplainOutcome];
    if ('explanation' in outcome) return outcome.explanation;
    throw new (outcome.isUsage ? UsageError : Failure)(outcome.problem);
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  } finally {
    await worker.on('error', () => {}).terminate();
  }
}
