import { MessageChannel, type MessagePort, type Transferable, Worker } from 'node:worker_threads';
import type { RaftThreadData } from './services.ts';

/** The compiled file runs the compiled thread, the source runs the source. */
const ENTRY = new URL(
  import.meta.url.endsWith('.ts') ? './raft-worker.ts' : './raft-worker.cjs',
  import.meta.url,
);

/** The first data of the Raft thread: a port through which all others come. */
export interface RaftProgramData {
  readonly data: MessagePort;
}

/** A thread that has begun to load the program of the Raft thread. */
interface Loading {
  readonly worker: Worker;
  readonly data: MessagePort;
}

let early: Loading | undefined;

/** Begins to load the program of the Raft thread, which takes as long as loading the rest of the server. The next `runRaftProgram` uses it. */
export function loadRaftProgram(): void {
  early = load();
  // If the server does not start, nobody waits for the thread.
  early.worker.unref();
}

/** Runs the Raft thread. */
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
  // The addon opens the log's files and node:fs closes them. Node would warn of each file that it did not open itself.
  const worker = new Worker(ENTRY, {
    name: 'raft',
    workerData,
    transferList: [port2],
    trackUnmanagedFds: false,
  });
  return { worker, data: port1 };
}
