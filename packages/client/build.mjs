/**
 * Builds the package: `dist/index.js` for `import`, `dist/index.cjs` for `require`, and their type
 * declarations.
 */
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { declarations } from '../../scripts/build/types.mjs';
import { licenses } from '../../scripts/build.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));
const here = join(root, 'packages/client');
const dist = join(here, 'dist');

/**
 * Strips the documentation strings, which the client does not need, from the tables in src/protocol
 * and src/base. It needs the messages, by which it identifies a server's errors.
 */
const withoutTexts = {
  name: 'without-texts',
  setup({ onLoad }) {
    onLoad({ filter: /\/src\/(protocol\/.*|base\/error.*)\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace(/\bdoc:\s*'(\\.|[^'\\])*',?/g, ''),
      loader: 'ts',
    }));
  },
};

async function buildModule(file, format) {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: ['src/client/index.ts'],
    outfile: join(dist, file),
    bundle: true,
    platform: 'node',
    target: 'node20.19',
    format,
    plugins: [withoutTexts],
    // Do not minify: Node.js prints the source line of an uncaught error, however long it is.
    minify: false,
    metafile: true,
    logLevel: 'warning',
  });
  return Object.keys(metafile.inputs);
}

rmSync(dist, { recursive: true, force: true });
const [inputs] = await Promise.all([
  buildModule('index.js', 'esm'),
  buildModule('index.cjs', 'cjs'),
]);
const { client } = declarations();
for (const file of ['index.d.ts', 'index.d.cts']) writeFileSync(join(dist, file), client);
copyFileSync(join(root, 'LICENSE'), join(dist, 'LICENSE'));
writeFileSync(join(dist, 'LICENSES'), licenses(root, inputs));
