import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { heapOptions } from '../../../src/runtime/process/heap-options.ts';

t.test('V8 still has the options for its heap', async (t) => {
  const options = execFileSync(process.execPath, ['--v8-options'], { encoding: 'utf8' });
  for (const [name] of heapOptions.map((option) => option.replace('--no-', '--').split('='))) {
    t.ok(options.includes(`${name} (`), `V8 has no ${name} any more: see docs/design/runtime.md`);
  }
});

const sources = join(import.meta.dirname, '../../../src/runtime/process');

/** Functions that begin with % are V8's own. No request is alive during the collections. */
const idleServer = `
  import { setTimeout as pause } from 'node:timers/promises';
  import { setHeapOptions } from '${sources}/heap-options.ts';
  import { collectGarbage } from '${sources}/idle-garbage.ts';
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
    // V8's own collection for idle programs would come after eight seconds on a slow machine.
    const flags = ['--allow-natives-syntax', '--no-memory-reducer', '--import=tsx'];
    const args = [...flags, '--input-type=module', '--eval', idleServer];
    const { stderr, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' });
    t.equal(stderr, '');
    t.same(JSON.parse(stdout), { optimized: true, freed: true });
  },
);
