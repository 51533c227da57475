/**
 * Compiles src/ to dist/js/ with esbuild, together with the npm packages that it uses: Node loads a few large files several times as
 * fast as hundreds of small ones. The stack of an error names lines in dist/js/. With `NODE_OPTIONS=--enable-source-maps` it names
 * lines in src/.
 */
import { copyFileSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { buildAmazon } from './amazon.mjs';
import { buildPrograms } from './programs.mjs';

/** A file with such a name is started as a thread or as a process. In dist/js/ it is a file of the same name. */
const isEntry = (path) => path.endsWith('-worker.ts');

/**
 * A server keeps these programs as texts until it starts the threads, because an upgrade may have replaced the files by then. So each is one
 * file without imports.
 */
const keptAsText = ['sql-worker', 'password-worker'];

/** A thread that few servers run. It is one file, which starts faster than the many files that other programs share. */
const alone = ['archive-worker'];

/** The programs that each server runs: its process, and its Raft thread. */
const programs = {
  main: 'src/cli/main.ts',
  'raft-worker': 'src/cluster/raft-thread/raft-worker.ts',
};

/** What programs import from the package `dqlited`. */
export const modules = {
  client: 'src/embedded/client.ts',
  server: 'src/embedded/index.ts',
  testing: 'src/testing/index.ts',
};

/** Packages with native code cannot be put into a file of JavaScript. */
const native = ['lz4-napi', 'msgpackr-extract'];

/** Packages that are not ES modules call `require`. */
const requireForPackages =
  "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);";

/** Compiles the checkout at `root` into the folder `out`. */
export async function compile(root, out) {
  const sources = readdirSync(join(root, 'src'), { recursive: true });
  const started = sources.filter(isEntry).map((path) => [basename(path, '.ts'), join('src', path)]);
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
  const isShared = (name) => !isText(name) && !isAlone(name) && programs[name] === undefined;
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
      // Such a thread loads no files.
      define: { 'import.meta.url': '""' },
      minifyWhitespace: true,
    }),
  ]);
  const present = Object.entries(programs).filter(([, path]) => existsSync(join(root, path)));
  const { banner: _, ...options } = files;
  const inputs = results.flatMap(({ metafile }) => Object.keys(metafile.inputs));
  inputs.push(...(await buildPrograms(options, Object.fromEntries(present))));
  inputs.push(...(await buildAmazon(root, out)));
  inputs.push(copySqlite(root, out));
  writeFileSync(join(out, 'LICENSES'), licenses(root, inputs));
}

/**
 * The package with SQLite is no dependency of ours: it asks for Node.js 22, although all that we use of it runs on 20, and npm would
 * warn each user. Returns the path of the copied file.
 */
function copySqlite(root, out) {
  const path = 'node_modules/@sqlite.org/sqlite-wasm/dist/sqlite3.wasm';
  copyFileSync(join(root, path), join(out, 'sqlite3.wasm'));
  return path;
}

/** The licenses of the packages that `files` belong to, which are paths from `root`. */
export function licenses(root, files) {
  const folders = files.map((file) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(file)?.[0]);
  return [...new Set(folders)]
    .filter((folder) => folder !== undefined)
    .sort()
    .map((folder) => {
      const name = readdirSync(join(root, folder)).find((file) => /^licen[cs]e/i.test(file));
      const { license } = JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'));
      const text = name === undefined ? license : readFileSync(join(root, folder, name), 'utf8');
      return `${folder.replace(/^.*node_modules\//, '')}\n\n${text.trim()}\n`;
    })
    .join(`\n${'-'.repeat(80)}\n\n`);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const root = fileURLToPath(new URL('..', import.meta.url));
  await compile(root, join(root, 'dist', 'js'));
}
