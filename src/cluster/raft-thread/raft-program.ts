import { MessageChannel, type MessagePort, type Transferable, Worker } from 'node:worker_threads';
import { youngGeneration } from '../../runtime/process/memory-policy/sizes.ts';
import type { RaftThreadData } from './services.ts';

/** The worker's entry point: TypeScript when running from source, and the bundle otherwise. */
const workerEntry = new URL(
  import.meta.url.endsWith('.ts') ? './raft-worker.ts' : './raft-worker.cjs',
  import.meta.url,
);

/**
 * The Raft thread's `workerData`: just a port, through which the actual startup data arrives later.
 */
export interface RaftProgramData {
  readonly data: MessagePort;
}

/** A worker that has started loading the Raft thread's code. */
interface Loading {
  readonly worker: Worker;
  readonly data: MessagePort;
}

let early: Loading | undefined;

/**
 * Starts loading the Raft thread's code early, because that takes as long as loading the rest of
 * the server. The next `runRaftProgram` call uses this worker.
 */
export function loadRaftProgram(): void {
  early = load();
  // Do not keep the process alive if the server never starts.
  early.worker.unref();
}

/** Starts the Raft thread, using the preloaded worker if there is one. */
export function runRaftProgram(data: RaftThreadData, transfer: readonly Transferable[]): Worker {
  const loading = early ?? load();
  early = undefined;
  loading.worker.ref();
  loading.data.postMessage(data, transfer);
  return loading.worker;
}

function load(): Loading {
  const { port1, port2 } = new MessageChannel();
  port1.unref();
  const workerData: RaftProgramData = { data: port2 };
  // Disable descriptor tracking. The native addon opens the log files and node:fs closes them, so
  // Node would warn about closing descriptors that it did not open.
  const worker = new Worker(workerEntry, {
    name: 'raft',
    workerData,
    transferList: [port2],
    trackUnmanagedFds: false,
    resourceLimits: youngGeneration('raft'),
  });
  return { worker, data: port1 };
}
