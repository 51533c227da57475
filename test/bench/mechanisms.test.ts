import t from 'tap';
import { fastPaths, mechanisms } from '../../bench/lib/mechanisms/list.ts';
import { patched } from '../../bench/lib/mechanisms/variant.ts';

t.test('every patch that turns an optimization off still fits its file', async (t) => {
  for (const [name, { off }] of Object.entries(mechanisms)) {
    for (const patch of off) t.doesNotThrow(() => patched(patch), name);
  }
  for (const [name, patch] of Object.entries(fastPaths)) t.doesNotThrow(() => patched(patch), name);
  t.throws(() => patched({ file: 'package.json', from: 'no such text', to: '' }), /exactly once/);
});
