/**
 * Bundles src/ and its npm dependencies into dist/js/ with esbuild. Node loads a few large files
 * several times faster than hundreds of small ones. Stack traces refer to dist/js/, or to src/ with
 * `NODE_OPTIONS=--enable-source-maps`.
 */
import {
  copyFileSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { buildAmazon } from './build/amazon.mjs';
import { buildPrograms } from './build/programs.mjs';

/**
 * Matches the source files that are the entry points of worker threads and child processes. Each is
 * bundled into a file of the same base name in dist/js/.
 */
const isEntry = (path) => path.endsWith('-worker.ts');

/**
 * The workers whose code a server reads at startup and keeps in memory, because an upgrade may
 * replace the files before the workers are started. Each must therefore be a single file with no
 * imports.
 */
const keptAsText = ['sql-worker', 'password-worker'];

/**
 * Workers that few servers run. Each is bundled as a single file, which loads faster than many
 * shared chunks.
 */
const alone = ['archive-worker'];

/**
 * The entry points that keep their compiled code. Those in one list share their chunks. A worker in
 * a list of its own has fewer chunks to load.
 */
const programs = [
  ['main', 'embedded-worker', 'server-worker'],
  ['raft-worker'],
  ['examination-worker'],
  ['explain-worker', 'requote-worker'],
];

/** The public entry points of the `dqlited` package. */
export const modules = {
  client: 'src/embedded/client.ts',
  server: 'src/embedded/index.ts',
  testing: 'src/testing/index.ts',
};

/** Packages with native code cannot be bundled. */
const native = ['lz4-napi', 'msgpackr-extract'];

/** Bundled CommonJS packages need `require`. */
const requireForPackages =
  "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);";

/** Compiles the checkout at `root` into the directory `out`. */
export async function compile(root, out) {
  const sources = readdirSync(join(root, 'src'), { recursive: true });
  const started = sources.filter(isEntry).map((path) => [basename(path, '.ts'), join('src', path)]);
  started.push(['main', 'src/cli/main.ts']);
  const entries = (isWanted) => Object.fromEntries(started.filter(([name]) => isWanted(name)));
  const isText = (name) => keptAsText.includes(name);
  const isAlone = (name) => alone.includes(name);
  const common = {
    absWorkingDir: root,
    outdir: out,
    bundle: true,
    platform: 'node',
    target: 'node20.19',
    metafile: true,
    logLevel: 'warning',
  };
  const files = {
    ...common,
    external: native,
    format: 'esm',
    define: { 'process.env.MSGPACKR_NATIVE_ACCELERATION_DISABLED': '"true"' },
    banner: { js: requireForPackages },
    sourcemap: true,
    sourcesContent: false,
  };
  const isShared = (name) => !isText(name) && !isAlone(name) && !programs.flat().includes(name);
  const results = await Promise.all([
    build({
      ...files,
      entryPoints: { ...modules, ...entries(isShared) },
      splitting: true,
    }),
    build({ ...files, entryPoints: entries(isAlone) }),
    build({
      ...common,
      entryPoints: entries(isText),
      format: 'cjs',
      outExtension: { '.js': '.cjs' },
      // These workers load no files, so `import.meta.url` can be empty.
      define: { 'import.meta.url': '""' },
      minifyWhitespace: true,
    }),
  ]);
  const { banner: _, ...options } = files;
  const inputs = results.flatMap(({ metafile }) => Object.keys(metafile.inputs));
  const built = programs.map((names) =>
    buildPrograms(
      options,
      entries((name) => names.includes(name)),
    ),
  );
  inputs.push(...(await Promise.all(built)).flat());
  inputs.push(...(await buildAmazon(root, out)));
  inputs.push(copySqlite(root, out));
  copyHooks(root, out);
  writeFileSync(join(out, 'LICENSES'), licenses(root, inputs));
}

/**
 * Copies SQLite's WebAssembly file into the build, and returns its source path. The file is copied
 * so that `@sqlite.org/sqlite-wasm` need not be a runtime dependency. That package declares that it
 * needs Node.js 22 or later, so npm would warn every Node.js 20 user, even though the parts that we
 * use run on 20.
 */
function copySqlite(root, out) {
  const path = 'node_modules/@sqlite.org/sqlite-wasm/dist/sqlite3.wasm';
  copyFileSync(join(root, path), join(out, 'sqlite3.wasm'));
  return path;
}

/** Copies the startup hooks of `dqlited run`, which other programs load as they are. */
function copyHooks(root, out) {
  const hooks = join(root, 'src/run/hooks');
  if (existsSync(hooks)) cpSync(hooks, join(out, 'hooks'), { recursive: true });
}

/** Returns the license texts of the packages that contain `files`, which are relative to `root`. */
export function licenses(root, files) {
  const directories = files.map((file) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(file)?.[0]);
  return [...new Set(directories)]
    .filter((directory) => directory !== undefined)
    .sort()
    .map((directory) => {
      const name = readdirSync(join(root, directory)).find((file) => /^licen[cs]e/i.test(file));
      const { license } = JSON.parse(readFileSync(join(root, directory, 'package.json'), 'utf8'));
      const text = name === undefined ? license : readFileSync(join(root, directory, name), 'utf8');
      return `${directory.replace(/^.*node_modules\//, '')}\n\n${text.trim()}\n`;
    })
    .join(`\n${'-'.repeat(80)}\n\n`);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const root = fileURLToPath(new URL('..', import.meta.url));
  await compile(root, join(root, 'dist', 'js'));
}
