import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../base/assert.ts';
import { UsageError } from '../base/errors.ts';
import { system } from '../runtime/native/system.ts';
import { LargeHeapTurn } from '../runtime/process/large-heap-turn.ts';
import { governMemory } from '../runtime/process/memory-policy/collector.ts';
import { headroomWaiter, type SharedHeadroom } from '../runtime/process/shared-headroom.ts';
import type { EngineLimits } from '../sql/engines/limits.ts';
import { sqlThreadLimits } from '../sql/engines/limits.ts';
import { Lanes } from '../sql/thread/lanes.ts';
import { type ThreadMessage, type ToSqlThread, transferListOf } from '../sql/thread/messages.ts';
import { CEntries } from '../sql-extensions/foreign/c-extensions.ts';
import type { Definition } from '../sql-extensions/user/definitions.ts';
import { messageOf } from '../sql-extensions/user/user-code.ts';
import { crc } from '../storage/disk/crc.ts';
import { NodeScratchFile } from '../storage/disk/scratch-file.ts';
import { logReading } from '../storage/log/log-access.ts';
import type { PageStoreLimits } from '../vfs/page-store.ts';
import { SharedPages } from '../vfs/pool/shared-pages.ts';
import { threadStore } from '../vfs/versions/database-view.ts';
import {
  type CompiledEngine,
  describeForeignCode,
  loadEngine,
  withForeignCode,
} from './engine-loader.ts';
import {
  type LoadedExtensions,
  loadExtensions,
  type RunningModule,
  reloadExtensions,
} from './extension-modules.ts';
import { SliceGate } from './slice-gate.ts';
import { statementPriority } from './statement-priority.ts';
import { attributeCallbacks, containStrayCode, limitTimers, withoutValues } from './stray-code.ts';

/** The startup parameters of an SQL thread. */
export interface SqlThreadData {
  readonly engine: CompiledEngine;
  /** Undefined if the server has no foreign code. */
  readonly extensions?: LoadedExtensions | undefined;
  /** How long a timer of an extension may run. */
  readonly timerMs?: number | undefined;
  readonly running: RunningModule;
  readonly limits: Partial<EngineLimits>;
  readonly pageLimits: PageStoreLimits;
  /** Undefined if the process has no memory limit to enforce. */
  readonly headroom?: SharedHeadroom | undefined;
  /** The directory for data that the thread spills to disk. */
  readonly directory: string;
  /**
   * The shared memory through which the main thread assigns time slices to this thread. `sliceWord`
   * describes its layout.
   */
  readonly slice: Int32Array;
}

/** The parameters of the thread that tries out the foreign code at startup. */
export interface TrialData extends Pick<SqlThreadData, 'engine' | 'running'> {
  readonly files: readonly string[];
}

/** What that thread has found. */
export type Trial = LoadedExtensions & { readonly foreign: ReturnType<typeof describeForeignCode> };

/** A message posted by an SQL thread (see `SqlThreadEvents`). */
export type SqlWorkerMessage =
  | ThreadMessage
  | { readonly type: 'ready' }
  | { readonly type: 'strayError'; readonly extension: string | undefined; readonly text: string }
  /** Names the C file that the second word of `RunningModule` refers to from now on. */
  | { readonly type: 'entered'; readonly file: string }
  | { readonly type: 'cannotRead'; readonly slot: number };

/** The size of a statement's page cache, in pages. At 4 KiB per page, this is 8 MiB. */
const cachePages = 2048;

/** The entry point of an SQL thread. */
async function run(port: MessagePort, data: SqlThreadData): Promise<void> {
  const { directory, engine, extensions, headroom, limits, pageLimits, running, timerMs } = data;
  system.setThreadPriority(statementPriority);
  const post = (message: SqlWorkerMessage): void => port.postMessage(message);
  const runningName = () => extensions?.modules[(running[0] ?? 0) - 1]?.name;
  const report = (text: string): void =>
    post({ type: 'strayError', extension: runningName(), text });
  const asOwn =
    extensions === undefined
      ? (work: () => void) => work()
      : containStrayCode((error) => report(withoutValues(error)), runningName);
  let lacksModule = false;
  const onFailure = (): void => {
    lacksModule = true;
  };
  let definitions: Definition[] = [];
  if (extensions?.modules.length && timerMs !== undefined) {
    const stopped = new Set<number>();
    limitTimers(running, timerMs, (position) => {
      stopped.add(position);
      onFailure();
      report(`a timer did not return within ${Math.round(timerMs)} ms`);
    });
    const onLoaded = attributeCallbacks(running);
    definitions = await reloadExtensions(extensions, running, onFailure, stopped);
    onLoaded();
  }
  let named: string | undefined;
  const entries = new CEntries((file) => {
    running[1] = file === undefined ? 0 : 1;
    if (file === undefined || file === named) return;
    named = file;
    post({ type: 'entered', file });
  });
  const slice = new SliceGate(data.slice);
  const turn = headroom && new LargeHeapTurn(headroom.turn);
  let requestBytes = 0;
  const block = (wait: () => void): void => slice.withoutCpu(wait);
  const mayGrow = headroom && turn && headroomWaiter(headroom, turn, block, () => requestBytes);
  const caches = { cachePages, readerCachePages: cachePages };
  const all = { ...limits, ...sqlThreadLimits, ...caches, mayGrow };
  const openScratchFile = (): NodeScratchFile => new NodeScratchFile(directory);
  asOwn(() => {
    const lanes = new Lanes(
      {
        engine: loadEngine(engine, all, openScratchFile, withForeignCode(definitions, entries))(),
        hasForeignCode: extensions !== undefined,
        // Another thread may succeed in loading the module.
        isSpent: () => lacksModule,
        now: () => performance.now(),
        pages: new SharedPages({
          ...logReading,
          read: (...where) => slice.withoutCpu(() => logReading.read(...where)),
          ask: (slot) => post({ type: 'cannotRead', slot }),
        }),
        spillFile: (descriptor) => new NodeScratchFile(directory, descriptor),
        post: (message) => port.postMessage(message, transferListOf(message)),
        onProgress: () => slice.await(),
      },
      () => threadStore(pageLimits, crc),
    );
    port.on('message', (message: ToSqlThread) => {
      if (message.type === 'run') {
        requestBytes = message.job.sql.length + message.job.values.length;
        entries.forget();
      }
      asOwn(() => slice.work(() => lanes.handle(message)));
      turn?.end();
    });
  });
  governMemory();
  post({ type: 'ready' });
}

/** The entry point of the thread that runs the trial. It answers with the result or a message. */
async function tryOut({ engine, files, running }: TrialData): Promise<Trial | string> {
  containStrayCode(() => {});
  try {
    const { definitions, ...loaded } = await loadExtensions(files, running);
    return { ...loaded, foreign: describeForeignCode(engine, definitions) };
  } catch (error) {
    if (error instanceof UsageError) return error.message;
    const cause = error instanceof Error && error.cause ? `: ${messageOf(error.cause)}` : '';
    return `--engine ${engine.label} cannot be used: ${messageOf(error)}${cause}`;
  }
}

assert(parentPort !== null, 'this file runs as a thread');
const port = parentPort;
const data = workerData as SqlThreadData | TrialData;
if ('files' in data) void tryOut(data).then((result) => port.postMessage(result));
else void run(port, data);
