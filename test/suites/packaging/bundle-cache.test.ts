// Plan: long, downloads

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { buildAmazon } from '../../../scripts/build/amazon.mjs';

t.test('checkouts that share node_modules each get paths that they can resolve', async (t) => {
  const checkout = (modules) => ({
    'package-lock.json': '{}',
    src: { archive: { store: { 'amazon.ts': "export * from 'sdk';" } } },
    node_modules: modules,
  });
  const base = t.testdir({
    original: checkout({ sdk: { 'index.js': 'export const answer = 42;' } }),
    nested: { copy: checkout(t.fixture('symlink', '../../original/node_modules')) },
  });
  for (const name of ['nested/copy', 'original']) {
    const root = join(base, name);
    const inputs = await buildAmazon(root, join(root, 'dist'));
    const found = inputs.filter((path) => existsSync(join(root, path)));
    t.equal(found.length, 2, `${name} finds the entry point and the package`);
  }
});
