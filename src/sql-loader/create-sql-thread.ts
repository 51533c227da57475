import { readFileSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import { UsageError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { system } from '../runtime/native/system.ts';
import { youngGeneration } from '../runtime/process/memory-policy/sizes.ts';
import { transferListOf } from '../sql/thread/messages.ts';
import type { CreateSqlThread } from '../sql/thread/thread-pool.ts';
import { endUse, newUse } from '../vfs/files/temporary-space.ts';
import type { CompiledEngine } from './engine-loader.ts';
import type { LoadedExtensions, RunningModule } from './extension-modules.ts';
import type { SqlThreadData, SqlWorkerMessage, Trial, TrialData } from './sql-worker.ts';
import { statementPriority } from './statement-priority.ts';

/** The worker runs from source if this file does, and from the compiled bundle otherwise. */
const isSource = import.meta.url.endsWith('.ts');

/** The stack size of an SQL thread. SQLite's recursion needs more than a worker's default. */
const stackMib = 4;

/**
 * Returns a function that starts a worker. Its code is read now, because the first thread may start
 * weeks later, after an upgrade has replaced the file with an incompatible one.
 */
function workerStarter(): (workerData: SqlThreadData | TrialData) => Worker {
  const program = isSource
    ? new URL('./sql-worker.ts', import.meta.url)
    : readFileSync(new URL('./sql-worker.cjs', import.meta.url), 'utf8');
  const resourceLimits = { stackSizeMb: stackMib, ...youngGeneration('sql') };
  return (workerData) =>
    new Worker(program, { name: 'sql', eval: !isSource, workerData, resourceLimits });
}

const newRunningModule = (): RunningModule => new Int32Array(new SharedArrayBuffer(8));

/**
 * Loads the foreign code on a thread of its own, and returns what it defines.
 * @throws UsageError if it fails, or takes longer than `timeoutMs`
 */
export async function tryForeignCode(
  engine: CompiledEngine,
  files: readonly string[],
  timeoutMs: number,
): Promise<Trial> {
  const running = newRunningModule();
  const worker = workerStarter()({ engine, files, running });
  const failure = (reason: string): string => {
    const file = files[Atomics.load(running, 0) - 1];
    return `${file ? `--extension ${file}` : `--engine ${engine.label}`} cannot be loaded: ${reason}`;
  };
  let timer: NodeJS.Timeout | undefined;
  const result = await new Promise<Trial | string>((resolve) => {
    timer = setTimeout(() => resolve(failure(tooSlow(timeoutMs))), timeoutMs);
    worker.on('message', resolve);
    worker.on('error', (error: Error) => resolve(failure(error.message)));
    worker.on('exit', () => resolve(failure(neverFinishes)));
  });
  clearTimeout(timer);
  void worker.terminate();
  if (typeof result === 'string') throw new UsageError(result);
  return result;
}

const tooSlow = (timeoutMs: number): string =>
  `it has not loaded within ${Math.round(timeoutMs)} ms`;
const neverFinishes = 'it has ended its thread, or awaits a promise that never settles';

/**
 * Returns a factory for SQL worker threads.
 * @param loadTimeoutMs how long a thread may take to load the extensions. If one hangs or ends the
 * thread, the thread starts again without it, for the statements that do not need it
 */
export function sqlThreadCreator(
  data: Omit<SqlThreadData, 'slice' | 'running'>,
  logger: Logger,
  loadTimeoutMs = 0,
): CreateSqlThread {
  const startWorker = workerStarter();
  return (events, slice) => {
    const temporaryUse = newUse(data.limits.temporaryUse);
    const limits = { ...data.limits, temporaryUse };
    const running = newRunningModule();
    const runningModule = () => data.extensions?.modules[Atomics.load(running, 0) - 1];
    let isLoading = true;
    let cFile: string | undefined;
    const start = (extensions: LoadedExtensions | undefined): Worker => {
      const others = new Set(system.threads());
      const started = startWorker({ ...data, extensions, limits, running, slice });
      // Lower the priority right away. Thread startup costs more than many statements, and must not
      // delay small requests.
      for (const thread of system.threads()) {
        if (!others.has(thread)) system.setThreadPriority(statementPriority, thread);
      }
      let failure = neverFinishes;
      const giveUp = (): void => {
        if (runningModule() === undefined) return;
        failure = tooSlow(loadTimeoutMs);
        void started.terminate();
      };
      const timer = extensions && setInterval(giveUp, loadTimeoutMs).unref();
      started.on('message', (message: SqlWorkerMessage) => {
        if (message.type === 'ready') {
          isLoading = false;
          clearInterval(timer);
          events.ready();
        } else if (message.type === 'strayError') {
          const { extension, text: error } = message;
          logger.warn({ extension, error }, 'an extension has failed outside a statement');
        } else if (message.type === 'entered') cFile = message.file;
        else if (message.type === 'cannotRead') events.cannotRead(message.slot);
        else events.heard(message);
      });
      started.on('error', (error) => logger.error({ err: error }, 'an SQL thread failed'));
      started.on('exit', () => {
        clearInterval(timer);
        const index = isLoading ? Atomics.exchange(running, 0, 0) - 1 : -1;
        const module = extensions?.modules[index];
        if (extensions !== undefined && module !== undefined) {
          worker = start({
            ...extensions,
            modules: extensions.modules.with(index, { ...module, failure }),
          });
          return;
        }
        endUse(temporaryUse);
        events.ended();
      });
      started.unref();
      return started;
    };
    let worker = start(data.extensions);
    return {
      post: (message) => worker.postMessage(message, transferListOf(message)),
      terminate: () => {
        isLoading = false;
        void worker.terminate();
      },
      runningExtension: () => runningModule()?.name,
      lastCFile: () => (Atomics.load(running, 1) === 1 ? cFile : undefined),
    };
  };
}
