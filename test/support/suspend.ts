import { readdirSync, readFileSync } from 'node:fs';

const deadlineMs = 60_000;

/**
 * Sends SIGSTOP, and blocks until every thread of the process has stopped. The signal alone is not
 * enough, because it takes effect only when the thread that receives it gets a CPU. Until then, a
 * server's Raft thread goes on storing and acknowledging entries.
 */
export function suspend(processId: number): void {
  process.kill(processId, 'SIGSTOP');
  const startedAt = performance.now();
  while (hasRunningThread(processId)) {
    if (performance.now() - startedAt > deadlineMs) {
      throw new Error(`process ${processId} did not stop`);
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
  }
}

function hasRunningThread(processId: number): boolean {
  const directory = `/proc/${processId}/task`;
  return (unlessGone(() => readdirSync(directory)) ?? []).some((thread) => {
    const status = unlessGone(() => readFileSync(`${directory}/${thread}/status`, 'utf8'));
    return status !== undefined && !/^State:\s+[TtXZ]/m.test(status);
  });
}

/** A thread may exit at any moment, which removes its files. */
function unlessGone<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch (error) {
    if (error.code === 'ENOENT' || error.code === 'ESRCH') return undefined;
    throw error;
  }
}
