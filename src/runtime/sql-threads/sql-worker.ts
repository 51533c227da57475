import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import type { EngineLimits } from '../../sql/engines/limits.ts';
import { sqlThreadLimits } from '../../sql/engines/limits.ts';
import type { FromSqlThread, ToSqlThread } from '../../sql/thread/messages.ts';
import { transferListOf } from '../../sql/thread/running-statement.ts';
import { StatementRunner } from '../../sql/thread/statement-runner.ts';
import type { Definition } from '../../sql-extensions/user/definitions.ts';
import { crc } from '../../storage/disk/crc.ts';
import { NodeScratchFile } from '../../storage/disk/scratch-file.ts';
import { logReading } from '../../storage/log/log-access.ts';
import type { PageStoreLimits } from '../../vfs/page-store.ts';
import { SharedPages } from '../../vfs/pool/shared-pages.ts';
import { threadStore } from '../../vfs/versions/database-view.ts';
import { system } from '../native/system.ts';
import { collectWhenIdle } from '../process/idle-garbage.ts';
import { LargeHeapTurn } from '../process/large-heap-turn.ts';
import { headroomWaiter, type SharedHeadroom } from '../process/shared-headroom.ts';
import { type CompiledEngine, loadEngine } from './engine-loader.ts';
import { type ExtensionModule, reloadExtensions } from './extension-modules.ts';
import { SliceGate } from './slice-gate.ts';
import { statementPriority } from './statement-priority.ts';

/** The startup parameters of an SQL thread. */
export interface SqlThreadData {
  readonly engine: CompiledEngine;
  readonly extensions?: readonly ExtensionModule[];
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

/** A message posted by an SQL thread (see `SqlThreadEvents`). */
export type SqlWorkerMessage =
  | FromSqlThread
  | { readonly type: 'ready' }
  | { readonly type: 'cannotRead'; readonly slot: number };

/** The size of a statement's page cache, in pages. At 4 KiB per page, this is 8 MiB. */
const cachePages = 2048;

/** The entry point of an SQL thread. */
function run(port: MessagePort, data: SqlThreadData, definitions: readonly Definition[]): void {
  const { directory, engine, headroom, limits, pageLimits } = data;
  system.setThreadPriority(statementPriority);
  const post = (message: SqlWorkerMessage): void => port.postMessage(message);
  const slice = new SliceGate(data.slice);
  const turn = headroom && new LargeHeapTurn(headroom.turn);
  let requestBytes = 0;
  const block = (wait: () => void): void => slice.withoutCpu(wait);
  const mayGrow = headroom && turn && headroomWaiter(headroom, turn, block, () => requestBytes);
  const caches = { cachePages, readerCachePages: cachePages };
  const all = { ...limits, ...sqlThreadLimits, ...caches, mayGrow };
  const runner = new StatementRunner({
    engine: loadEngine(engine, all, () => new NodeScratchFile(directory), undefined, definitions)(),
    store: threadStore(pageLimits, crc),
    now: () => performance.now(),
    pages: new SharedPages({
      ...logReading,
      read: (...where) => slice.withoutCpu(() => logReading.read(...where)),
      ask: (slot) => post({ type: 'cannotRead', slot }),
    }),
    spillFile: (descriptor) => new NodeScratchFile(directory, descriptor),
    post: (message) => port.postMessage(message, transferListOf(message)),
    onProgress: () => slice.await(),
  });
  port.on('message', (message: ToSqlThread) => {
    if (message.type === 'run') requestBytes = message.job.sql.length + message.job.values.length;
    slice.work(() => {
      if (message.type === 'more') runner.more(message.id);
      else if (message.type === 'rollBack') runner.rollBack();
      else runner.run(message.job);
    });
    turn?.end();
  });
  collectWhenIdle();
  post({ type: 'ready' });
}

assert(parentPort !== null, 'this file runs as a thread');
const port = parentPort;
const data = workerData as SqlThreadData;
void reloadExtensions(data.extensions ?? []).then((definitions) => run(port, data, definitions));
