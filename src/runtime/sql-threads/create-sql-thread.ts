import { readFileSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import type { Logger } from '../../base/logger.ts';
import { system } from '../../native/system.ts';
import type { Job } from '../../sql/thread/messages.ts';
import type { CreateSqlThread } from '../../sql/thread/thread-pool.ts';
import { endUse, newUse } from '../../vfs/files/temporary-space.ts';
import type { SqlThreadData, SqlWorkerMessage } from './sql-worker.ts';
import { statementPriority } from './statement-priority.ts';

/** The compiled file runs the compiled thread, the source runs the source. */
const isSource = import.meta.url.endsWith('.ts');

/** SQLite's recursion needs more stack than a thread has by default. */
const STACK_MIB = 4;

/**
 * Makes SQL threads that are threads of the process. Their program is read now, although the first thread may start weeks later: by then
 * an upgrade may have replaced the file with one that this server does not understand.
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
      resourceLimits: { stackSizeMb: STACK_MIB },
    });
    // A start takes more time than many statements. Small requests do not wait for it.
    for (const thread of system.threads()) {
      if (!others.has(thread)) system.setThreadPriority(statementPriority, thread);
    }
    worker.on('message', (message: SqlWorkerMessage) => {
      if (message.type === 'ready') events.ready();
      else if (message.type === 'cannotRead') events.cannotRead(message.slot);
      else events.heard(message);
    });
    worker.on('error', (error) => logger.error({ err: error }, 'an SQL thread has failed'));
    worker.on('exit', () => {
      endUse(temporaryUse);
      events.ended();
    });
    worker.unref();
    return {
      // The values of parameters may be long. They move to the thread without another copy.
      post: (message) => {
        worker.postMessage(message, message.type === 'run' ? [valuesOf(message.job)] : []);
      },
      terminate: () => void worker.terminate(),
    };
  };
}

/** This memory belongs to nobody else: the main thread has copied the values for the job. */
function valuesOf({ values }: Job): ArrayBuffer {
  return values.buffer as ArrayBuffer;
}
