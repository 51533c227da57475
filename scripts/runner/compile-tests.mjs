/**
 * Compiles the tests, and all the TypeScript that they can import, into a parallel tree of
 * JavaScript files. Node then runs a test without a loader, which would cost each process and each
 * thread about a second. A file is compiled again only when its content changes.
 *
 * In a compiled file, `import.meta.url`, `dirname` and `filename` still refer to the source file.
 */
import { createHash } from 'node:crypto';
import {
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { SourceMap } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build, transform, version } from 'esbuild';

const root = fileURLToPath(new URL('../..', import.meta.url));
const sourceDirectories = ['src', 'packages', 'test', 'scripts', 'bench'];
const ignoredDirectories = ['node_modules', 'dist', 'bin', 'fixtures'];

/**
 * The compiled tree is inside node_modules, so that its files can resolve the installed packages.
 */
const compiledRoot = join(root, 'node_modules/.cache/compiled');
const manifestPath = join(compiledRoot, 'manifest.json');

/**
 * The path of the bundled `tap` test framework. tap omits frames under `node_modules/@tapjs` from
 * stack traces, so placing the bundle there keeps tap's own frames out of failure reports.
 */
export const tapBundle = join(compiledRoot, 'node_modules/@tapjs/bundle.mjs');
const strayErrors = join(root, 'scripts/runner/stray-errors.mjs');

/**
 * Maps `path`, which is relative to the repository, to its compiled file. Returns `path` itself if
 * the file is not compiled.
 */
export function compiledPath(path, tree = compiledRoot) {
  const isCompiled = path.endsWith('.ts') && sourceDirectories.includes(path.split('/')[0]);
  return isCompiled ? join(tree, path.replace(/\.ts$/, '.mjs')) : path;
}

/** Brings the compiled tree up to date. */
export async function compileTests() {
  const known = readManifest();
  const compiler = digest(root, version, readFileSync(import.meta.filename));
  const tapSources = [join(root, 'package-lock.json'), strayErrors];
  const current = { tap: digest(compiler, ...tapSources.map((path) => readFileSync(path))) };
  const jobs = current.tap === known.tap ? [] : [bundleTap()];
  for (const path of sourceDirectories.flatMap(sourcesIn)) {
    const source = readFileSync(join(root, path), 'utf8');
    current[path] = digest(compiler, source);
    if (current[path] !== known[path]) jobs.push(compileFile(path, source));
  }
  const removed = Object.keys(known).filter((path) => current[path] === undefined);
  if (jobs.length + removed.length === 0) return;
  // The manifest records the source hash of each compiled file. Drop the entries of changed files
  // before recompiling them, so that the manifest stays accurate if this run fails halfway.
  const unchanged = Object.entries(known).filter(([path, hash]) => current[path] === hash);
  replaceFile(manifestPath, JSON.stringify(Object.fromEntries(unchanged)));
  for (const path of removed) rmSync(compiledPath(path), { force: true });
  await Promise.all(jobs);
  replaceFile(manifestPath, JSON.stringify(current));
}

/**
 * Makes a copy of the tree of compiled files in which the file at `path` is compiled from `source`
 * instead of its real content. Returns the copy's directory, which the caller must remove.
 */
export async function compileVariant(path, source) {
  const tree = mkdtempSync(`${compiledRoot}-variant-`);
  const paths = Object.keys(readManifest()).filter((key) => key.endsWith('.ts'));
  for (const directory of new Set(paths.map(dirname))) {
    mkdirSync(join(tree, directory), { recursive: true });
  }
  // The copy can share files with the original tree through hard links. Compiled files are always
  // replaced by a rename and never modified in place, so changing one tree does not affect the
  // other.
  for (const one of paths) linkSync(compiledPath(one), compiledPath(one, tree));
  await compileFile(path, source, tree);
  return tree;
}

/** Rewrites the stack frames in `text` that refer to compiled files to refer to their sources. */
export function withSourcePositions(text) {
  if (!text.includes('.cache/compiled/')) return text;
  const frames = /(?<![^\s(])[^\s(]*\.cache\/compiled\/([\w./-]+)\.mjs:(\d+):(\d+)/g;
  return text.replace(frames, (frame, name, line, column) => {
    const mapPath = join(compiledRoot, `${name}.mjs.map`);
    if (!existsSync(mapPath)) return frame;
    const map = new SourceMap(JSON.parse(readFileSync(mapPath, 'utf8')));
    const { originalLine, originalColumn } = map.findEntry(line - 1, column - 1);
    if (originalLine === undefined) return frame;
    return `${name}.ts:${originalLine + 1}:${originalColumn + 1}`;
  });
}

function readManifest() {
  return existsSync(manifestPath) ? JSON.parse(readFileSync(manifestPath, 'utf8')) : {};
}

/** Compiles `source` as the content of the file at `path`, and writes the result into `tree`. */
export async function compileFile(path, source, tree = compiledRoot) {
  const file = join(root, path);
  const { code, map } = await transform(source, {
    loader: 'ts',
    format: 'esm',
    target: 'node20.19',
    sourcefile: file,
    // Node parses a linked source map in every process and thread that loads the module. Link only
    // those of the tests, whose source tap quotes. `withSourcePositions` reads the others on demand.
    sourcemap: path.startsWith('test/') ? 'inline' : 'external',
    sourcesContent: false,
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
    define: {
      'import.meta.url': JSON.stringify(pathToFileURL(file)),
      'import.meta.dirname': JSON.stringify(dirname(file)),
      'import.meta.filename': JSON.stringify(file),
    },
  }).catch((error) => {
    // A syntax error should fail only the tests that import this file.
    return { code: `throw new SyntaxError(${JSON.stringify(error.message)});` };
  });
  if (map) replaceFile(`${compiledPath(path, tree)}.map`, map);
  replaceFile(compiledPath(path, tree), withCompiledImports(code, file));
}

/** Points the imports and the worker threads of a compiled file at other compiled files. */
function withCompiledImports(code, file) {
  const target = (specifier) => {
    if (specifier === 'tap') return pathToFileURL(tapBundle).href;
    if (!specifier.startsWith('.')) return specifier;
    if (specifier.endsWith('.ts')) return specifier.replace(/\.ts$/, '.mjs');
    return new URL(specifier, pathToFileURL(file)).href;
  };
  // Match only imports that start a line and use double quotes, which is how esbuild writes them.
  // This leaves alone the imports in programs that tests embed in template literals, because those
  // use single quotes.
  const imports = /(^(?:import|export|\})(?: .*)? from |^import |\bimport\()"([^"]+)"/gm;
  return code
    .replace(imports, (_, start, specifier) => `${start}"${target(specifier)}"`)
    .replace(/"(\.[./\w-]*(?:-worker|\/amazon))\.ts"/g, 'import.meta.resolve("$1.mjs")');
}

/**
 * Bundles tap, whose many modules take longer to load than most tests take to run. The bundle's
 * default export can be reassigned, so that each test file in a shared process receives its own
 * subtest as `t`.
 */
async function bundleTap() {
  const contents = `
    import root from 'tap';
    import { catchStrayErrors } from ${JSON.stringify(strayErrors)};
    export * from 'tap';
    catchStrayErrors(root);
    let current = root;
    export { current as default };
    export function setDefaultTest(test) { current = test; }`;
  const { outputFiles } = await build({
    absWorkingDir: root,
    stdin: { contents, resolveDir: root },
    bundle: true,
    platform: 'node',
    format: 'esm',
    write: false,
    alias: { 'async-hook-domain': strayErrors },
    banner: {
      js: "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);",
    },
  });
  replaceFile(tapBundle, outputFiles[0].contents);
}

function sourcesIn(directory) {
  return readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = `${directory}/${entry.name}`;
    if (entry.isDirectory()) return ignoredDirectories.includes(entry.name) ? [] : sourcesIn(path);
    return path.endsWith('.ts') && !path.endsWith('.d.ts') ? [path] : [];
  });
}

/** Replaces a file atomically, because the tests of another run may be reading it. */
function replaceFile(path, content) {
  mkdirSync(dirname(path), { recursive: true });
  const temporary = `${path}.${process.pid}`;
  writeFileSync(temporary, content);
  renameSync(temporary, path);
}

function digest(...parts) {
  const hash = createHash('sha1');
  for (const part of parts) hash.update(part).update('\0');
  return hash.digest('base64');
}
