// Plan: long

import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { loadNativeAddon } from '../../../src/runtime/native/addon.ts';
import { openDisk } from '../../../src/storage/disk/open-disk.ts';

const { addon, reason } = loadNativeAddon();
const ringObstacle = addon === undefined ? reason : (addon.ioUringObstacle() ?? undefined);
const backends = {
  io_uring: ringObstacle,
  'separate sync': ringObstacle,
  thread: reason,
};

/**
 * Runs one case of native-aio-child.mjs on a zero-filled 1 MiB file, and resolves to its output.
 */
async function child(name: string, backend: string): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'dqlited-aio-'));
  const path = join(directory, 'file');
  await writeFile(path, Buffer.alloc(1024 * 1024));
  try {
    return await output([
      '--expose-gc',
      join(import.meta.dirname, 'native-aio-child.mjs'),
      name,
      backend,
      path,
    ]);
  } finally {
    await rm(directory, { recursive: true });
  }
}

function output(args: readonly string[], environment: NodeJS.ProcessEnv = {}): Promise<string> {
  return new Promise((resolve, reject) => {
    const running = spawn(process.execPath, args, {
      env: { ...environment },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let text = '';
    for (const stream of [running.stdout, running.stderr]) {
      stream.on('data', (bytes) => {
        text += bytes;
      });
    }
    running.on('error', reject);
    running.on('close', (code, signal) => {
      resolve(code === 0 ? text.trim() : `${text}code ${code} ${signal}`);
    });
  });
}

const facts: readonly [sentence: string, name: string, printed: string][] = [
  ['a write keeps its memory, even when JavaScript drops it', 'collected', 'true 60'],
  ['close waits for the writes in flight', 'closed', '60 0 the writer is closed'],
  ['a callback may close its writer', 'closedByItsCallback', 'true'],
  ['a thread may end with writes in flight', 'workers', 'true'],
  ['an exception in the callback is an uncaught exception', 'thrown', 'from the callback'],
  ['a write in flight keeps the process alive, an idle writer does not', 'idle', '4096'],
  ['a failed write returns an error number', 'failed', '-22,4096'],
  ['wrong arguments are refused', 'refused', 'true'],
  ['the memory of finished writes is freed', 'bounded', 'true'],
];

for (const [backend, obstacle] of Object.entries(backends)) {
  t.test(backend, { skip: obstacle ?? false }, async (t) => {
    for (const [sentence, name, printed] of facts) {
      t.equal(await child(name, backend), printed, sentence);
    }
  });
}

t.test(
  'memory for direct I/O is zero, and no transfer takes it away',
  { skip: reason ?? false },
  async (t) => {
    const disk = openDisk('thread').disk;
    const memory = disk.allocate(10_000);
    t.equal(memory.length, 10_000);
    t.ok(memory.every((byte) => byte === 0));
    try {
      structuredClone(memory.buffer, { transfer: [memory.buffer as ArrayBuffer] });
    } catch {
      // Ignore the error that newer versions of Node.js throw for this transfer. Node.js 20 copies
      // the memory instead. Either way, the buffer must stay usable.
    }
    t.equal(memory.length, 10_000, 'the memory is still there after a transfer');
  },
);

t.test('openDisk says why a back end is not available', async (t) => {
  const place = JSON.stringify(join(import.meta.dirname, '../../../src/storage/disk/open-disk.ts'));
  const script = `import { openDisk } from ${place};
    const { backend, reason } = openDisk();
    console.log(backend, reason);
    try { openDisk('thread'); } catch (error) { console.log(error.message); }`;
  const args = ['--import=tsx', '--input-type=module', '--eval', script];
  const told = await output(args, { NATIVE_AIO: 'off' });
  t.equal(
    told,
    'node switched off by NATIVE_AIO=off\nno native back end: switched off by NATIVE_AIO=off',
  );
});
