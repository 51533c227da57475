/**
 * Generates the packages' type declarations, with one file per public module. The modules are
 * listed in tsconfig.types.json.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../..', import.meta.url));

/**
 * The entry point of each public module. The `dqlited` package exports `client`, `server` and
 * `testing` under these names, whereas `kysely` is a separate package.
 */
const modules = {
  client: 'src/client/index',
  server: 'src/embedded/index',
  testing: 'src/testing/index',
  kysely: 'packages/kysely/src/index',
};

/** Returns the declarations of each module in `modules`, keyed by name. */
export function declarations() {
  const directory = mkdtempSync(join(tmpdir(), 'dqlited-types-'));
  try {
    const tsc = join(root, 'node_modules/typescript/bin/tsc');
    const args = [tsc, '-p', join(root, 'tsconfig.types.json'), '--noCheck', '--outDir', directory];
    const { status } = spawnSync(process.execPath, args, { stdio: 'inherit' });
    if (status !== 0) throw new Error('tsc failed, see above');
    const fileOf = (path) => join(directory, `${path}.d.ts`);
    const names = new Map(Object.entries(modules).map(([name, path]) => [fileOf(path), name]));
    return Object.fromEntries([...names].map(([file, name]) => [name, joined(file, names)]));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/**
 * Bundles a declaration file with the declarations that it depends on. Other public modules are
 * imported rather than inlined, because TypeScript would treat an inlined copy of a class as a
 * different type.
 */
function joined(index, names) {
  const texts = new Map();
  const imports = new Map();
  const use = (from, names) => imports.set(from, new Set([...(imports.get(from) ?? []), ...names]));
  const add = (path) => {
    if (texts.has(path)) return;
    const text = readFileSync(path, 'utf8');
    texts.set(path, text);
    for (const [, list, from] of text.matchAll(/^(?:import|export) .*\{ (.*) \} from '(.+)';$/gm)) {
      const file = resolve(dirname(path), from.replace(/\.ts$/, '.d.ts'));
      const other = names.get(file);
      const used = list.replace(/\btype /g, '').split(', ');
      if (!from.startsWith('.')) use(from, used);
      else if (other !== undefined) use(`./${other}.js`, used);
      else add(file);
    }
  };
  add(index);
  const [exports = '', ...others] = texts.values();
  const bodies = others.map((text) =>
    text.replace(/^import .*\n/gm, '').replace(/^export (?!\{)/gm, ''),
  );
  const lines = [...imports].map(
    ([from, used]) => `import { ${[...used].join(', ')} } from '${from}';`,
  );
  return [
    ...lines,
    ...bodies,
    exports.replace(/^import .*\n/gm, '').replace(/ from '.*'/g, ''),
  ].join('\n');
}

/** Writes the declarations of the `dqlited` package to dist/types/. */
export function writeDeclarations() {
  const directory = join(root, 'dist/types');
  mkdirSync(directory, { recursive: true });
  const { kysely: _, ...own } = declarations();
  for (const [name, text] of Object.entries(own)) {
    writeFileSync(join(directory, `${name}.d.ts`), text);
  }
}
