import { readFileSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import type { Logger } from '../../base/logger.ts';
import type { Job } from '../../sql/thread/messages.ts';
import type { CreateSqlThread } from '../../sql/thread/thread-pool.ts';
import { endUse, newUse } from '../../vfs/files/temporary-space.ts';
import { system } from '../native/system.ts';
import type { SqlThreadData, SqlWorkerMessage } from './sql-worker.ts';
import { statementPriority } from './statement-priority.ts';

/** The worker runs from source if this file does, and from the compiled bundle otherwise. */
const isSource = import.meta.url.endsWith('.ts');

/** The stack size of an SQL thread. SQLite's recursion needs more than a worker's default. */
const stackMib = 4;

/**
 * Returns a factory for SQL worker threads. Their code is read now, because the first thread may
 * start weeks later, after an upgrade has replaced the file with an incompatible one.
 */
export function sqlThreadCreator(
  data: Omit<SqlThreadData, 'slice'>,
  logger: Logger,
): CreateSqlThread {
  const program = isSource
    ? new URL('./sql-worker.ts', import.meta.url)
    : readFileSync(new URL('./sql-worker.cjs', import.meta.url), 'utf8');
  return (events, slice) => {
    const temporaryUse = newUse(data.limits.temporaryUse);
    const limits = { ...data.limits, temporaryUse };
    const others = new Set(system.threads());
    const worker = new Worker(program, {
      name: 'sql',
      eval: !isSource,
      workerData: { ...data, limits, slice } satisfies SqlThreadData,
      resourceLimits: { stackSizeMb: stackMib },
    });
    // Lower the priority right away. Thread startup costs more than many statements, and must not
    // delay small requests.
    for (const thread of system.threads()) {
      if (!others.has(thread)) system.setThreadPriority(statementPriority, thread);
    }
    worker.on('message', (message: SqlWorkerMessage) => {
      if (message.type === 'ready') events.ready();
      else if (message.type === 'cannotRead') events.cannotRead(message.slot);
      else events.heard(message);
    });
    worker.on('error', (error) => logger.error({ err: error }, 'an SQL thread failed'));
    worker.on('exit', () => {
      endUse(temporaryUse);
      events.ended();
    });
    worker.unref();
    return {
      // Parameter values may be large, so transfer them rather than copy them again.
      post: (message) => {
        worker.postMessage(message, message.type === 'run' ? [valuesOf(message.job)] : []);
      },
      terminate: () => void worker.terminate(),
    };
  };
}

/**
 * Returns the buffer to transfer. Nothing else references it, because the main thread copied the
 * values for this job.
 */
function valuesOf({ values }: Job): ArrayBuffer {
  return values.buffer as ArrayBuffer;
}
