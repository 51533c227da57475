// Plan: both-nodes

import { spawnSync } from 'node:child_process';
import t from 'tap';

const source = new URL('../../../src/runtime/process/shutdown-watchdog.ts', import.meta.url).href;

/** Runs a program with a `ShutdownWatchdog` whose log lines go to stdout. */
function run(program: string) {
  const code = `
    import { writeSync } from 'node:fs';
    import { Worker } from 'node:worker_threads';
    import { ShutdownWatchdog } from '${source}';
    const print = (_, message) => writeSync(1, message);
    const ending = new ShutdownWatchdog({ warn: print, error: print });
    ${program}`;
  const args = ['--import=tsx', '--input-type=module', '--eval', code];
  return spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 120_000 });
}

t.test('a thread that was left running does not keep the process', async (t) => {
  const ended = run(`
    const worker = new Worker('for (;;);', { eval: true, execArgv: [] });
    await new Promise((resolve) => worker.once('online', resolve));
    await ending.finish();`);
  t.match(ended, { status: 0, signal: null });
});

t.test('a handle that was left open does not keep the process', async (t) => {
  const ended = run('setInterval(() => {}, 1000); await ending.finish();');
  t.match(ended, { status: 0, stdout: /still open after shutdown/ });
});

t.test('a stop that hangs kills the process', async (t) => {
  const ended = run("setInterval(() => {}, 1000); ending.killAfter(1, 'a test');");
  t.match(ended, { signal: 'SIGKILL', stdout: /shutdown timed out/ });
});
