import { join } from 'node:path';
import { build } from 'esbuild';
import t from 'tap';

const scripts = join(import.meta.dirname, '../../scripts');
const { withConstants } = await import(join(scripts, 'constants.mjs'));

/** Bundles one module, as scripts/build.mjs does. Its file has this path. */
async function bundle(path: string, contents: string): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents, sourcefile: path, loader: 'ts' },
    bundle: true,
    format: 'esm',
    write: false,
    logLevel: 'silent',
  });
  return outputFiles[0]?.text ?? '';
}

const source = `
  const limit = Math.max(1, 2);
  class Row { size = limit; }
  let count = 0;
  let [first, last] = [0, 0];
  let next = 0;
  export function add() {
    count++;
    [next] = [count];
    ({ first, last } = { first: next, last: next });
    return new Row();
  }
`;

t.test('constants and classes stay constants, variables stay variables', async (t) => {
  const code = await bundle('src/rows.ts', source);
  t.match(code, /^var limit = /m, 'esbuild makes variables of them');
  const changed = await withConstants(code);
  t.match(changed, /^const limit = /m);
  t.match(changed, /^const Row = class/m);
  t.match(changed, /^var count = /m);
  t.match(changed, /^var next = /m, 'also when only a pattern assigns them');
  const { add } = await import(`data:text/javascript,${encodeURIComponent(changed)}`);
  t.equal(add().size, 2);
});

t.test('the modules of npm packages stay as they are', async (t) => {
  const code = await bundle('node_modules/rows/index.js', source);
  t.equal(await withConstants(code), code);
});
