// Plan: both-nodes

import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { heapOptions } from '../../../src/runtime/process/memory-policy/heap-options.ts';
import { youngGeneration } from '../../../src/runtime/process/memory-policy/sizes.ts';

t.test('V8 still has the options for its heap', async (t) => {
  const options = execFileSync(process.execPath, ['--v8-options'], { encoding: 'utf8' });
  for (const [name] of heapOptions.map((option) => option.replace('--no-', '--').split('='))) {
    t.ok(options.includes(`${name} (`), `V8 has no ${name} any more: see docs/design/runtime.md`);
  }
});

const sources = join(import.meta.dirname, '../../../src/runtime/process/memory-policy');

/**
 * A script that checks that idle garbage collection keeps optimized code, even though no `Request`
 * object is live during the collections. The functions that start with % are V8 intrinsics.
 */
const idleServer = `
  import { setTimeout as pause } from 'node:timers/promises';
  import { setHeapOptions } from '${sources}/heap-options.ts';
  import { collectGarbage } from '${sources}/collector.ts';
  class Request { size = 1; }
  const serve = (request) => request.size;
  const load = () => { for (let i = 0; i < 100; i++) serve(new Request()); };
  setHeapOptions();
  %NeverOptimizeFunction(load);
  %PrepareFunctionForOptimization(serve);
  load();
  %OptimizeFunctionOnNextCall(serve);
  load();
  const garbage = (() => new WeakRef(new SharedArrayBuffer(1000)))();
  const running = setInterval(() => load, 10);
  for (let i = 0; i < 8; i++) await pause(1).then(collectGarbage);
  clearInterval(running);
  console.log(JSON.stringify({ optimized: %ActiveTierIsTurbofan(serve), freed: !garbage.deref() }));
`;

t.test(
  'an idle thread frees its garbage, keeps its optimized code, and says nothing',
  async (t) => {
    // Disable V8's own idle collection, which would run after eight seconds on a slow machine.
    // Also mark on the main thread only: if a background marker is starved of CPU, V8 can decide
    // which hidden classes to retain before it has reached their constructors.
    const v8Flags = ['--allow-natives-syntax', '--no-memory-reducer', '--single-threaded-gc'];
    const flags = [...v8Flags, '--import=tsx'];
    const args = [...flags, '--input-type=module', '--eval', idleServer];
    const { stderr, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' });
    t.equal(stderr, '');
    t.same(JSON.parse(stdout), { optimized: true, freed: true });
  },
);

const serverWithThread = `
  import { once } from 'node:events';
  import { getHeapSpaceStatistics } from 'node:v8';
  import { Worker } from 'node:worker_threads';
  import * as heap from '${sources}/heap-options.ts';
  const youngBytes = () =>
    getHeapSpaceStatistics().find((space) => space.space_name === 'new_space').space_size;
  heap.keepYoungHeapSmall(true);
  await once(new Worker('', { eval: true, execArgv: [] }), 'exit');
  const before = youngBytes();
  const kept = [];
  for (let i = 0; i < 3e6; i++) kept[i % 50_000] = { i };
  console.log(youngBytes() / before);
`;

t.test('the young generation stays small after a thread has started', async (t) => {
  const args = ['--import=tsx', '--input-type=module', '--eval', serverWithThread];
  const growth = Number(execFileSync(process.execPath, args, { encoding: 'utf8' }));
  // Allow the young generation to double in size, because V8 may not have committed its second
  // semispace when the script measured the initial size.
  t.ok(growth <= 2, `it grew by a factor of ${growth}`);
});

t.test('bin/dqlited gives the main thread the young generation of the policy', async (t) => {
  const launcher = readFileSync(join(import.meta.dirname, '../../../bin/dqlited'), 'utf8');
  const size = String(youngGeneration('main').maxYoungGenerationSizeMb / 3);
  t.strictSame(launcher.match(/(?<=--max-semi-space-size=)\d+/g), [size, size, '0']);
});
