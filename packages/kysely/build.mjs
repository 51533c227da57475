/** Builds the package: `dist/index.js` and its type declarations. */
import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { declarations } from '../../scripts/build/types.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));
const dist = join(root, 'packages/kysely/dist');

rmSync(dist, { recursive: true, force: true });
await build({
  absWorkingDir: root,
  entryPoints: ['packages/kysely/src/index.ts'],
  outfile: join(dist, 'index.js'),
  bundle: true,
  external: ['kysely'],
  format: 'esm',
  platform: 'node',
  target: 'node20.19',
  logLevel: 'warning',
});
writeFileSync(join(dist, 'index.d.ts'), declarations().kysely);
copyFileSync(join(root, 'LICENSE'), join(dist, 'LICENSE'));
