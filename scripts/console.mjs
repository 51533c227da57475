/**
 * Builds the web console in packages/console into packages/console/dist. A server can start without
 * the console, and serves it as soon as it exists, so a background build does not delay the first
 * start.
 *
 * Usage: node scripts/console.mjs
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';

const program = fileURLToPath(import.meta.url);
const checkout = join(dirname(program), '..');

/** Builds the console if its sources have changed. */
export async function buildConsole(root = checkout) {
  const directory = join(root, 'packages/console');
  if (!existsSync(directory)) return;
  const wanted = stateOf(root);
  if (isCurrent(directory, wanted)) return;
  const { build } = await import('esbuild');
  const { licenses } = await import('./build.mjs');
  const { metafile, outputFiles } = await build({
    absWorkingDir: directory,
    entryPoints: { app: 'src/main.tsx' },
    outdir: 'dist',
    entryNames: '[name]-[hash]',
    bundle: true,
    splitting: true,
    minify: true,
    write: false,
    metafile: true,
    format: 'esm',
    target: 'es2022',
    jsx: 'automatic',
    jsxImportSource: 'preact',
    logLevel: 'warning',
  });
  // Build in a temporary directory and rename it, because another build or a server may be using
  // `dist` concurrently.
  const fresh = join(directory, `dist.${process.pid}`);
  mkdirSync(fresh, { recursive: true });
  let page = readFileSync(join(directory, 'src/index.html'), 'utf8');
  for (const { path, contents } of outputFiles) {
    const file = basename(path);
    page = page.replace(`/${file.replace(/-\w+\./, '.')}"`, `/${file}"`);
    writeFileSync(join(fresh, `${file}.gz`), gzipSync(contents, { level: 9 }));
  }
  writeFileSync(join(fresh, 'index.html'), page);
  writeFileSync(join(fresh, 'LICENSES'), licenses(directory, Object.keys(metafile.inputs)));
  writeFileSync(join(fresh, '.stamp'), wanted);
  const dist = join(directory, 'dist');
  rmSync(dist, { recursive: true, force: true });
  renameSync(fresh, dist);
}

/** Like `buildConsole`, but builds in a detached process that outlives this one. */
export function buildConsoleLater(root = checkout) {
  const directory = join(root, 'packages/console');
  if (!existsSync(directory) || isCurrent(directory, stateOf(root))) return;
  spawn(process.execPath, [program], { stdio: 'ignore', detached: true }).unref();
}

function isCurrent(directory, wanted) {
  try {
    return readFileSync(join(directory, 'dist/.stamp'), 'utf8') === wanted;
  } catch {
    return false;
  }
}

/** Returns a fingerprint that changes whenever a source file or a package version does. */
function stateOf(root) {
  const files = ['packages/console/src', 'src/base', 'src/formats'].flatMap((sources) =>
    readdirSync(join(root, sources), { recursive: true }).map((name) => join(root, sources, name)),
  );
  const others = [
    'src/protocol/database-settings.ts',
    'src/statistics/explain/explanation.ts',
    'src/observe/load-rates.ts',
    'package-lock.json',
    'scripts/console.mjs',
  ];
  const hash = createHash('sha256');
  for (const path of [...files, ...others.map((name) => join(root, name))]) {
    const { size, mtimeMs } = statSync(path);
    hash.update(`${path} ${size} ${mtimeMs}\n`);
  }
  return hash.digest('hex');
}

if (process.argv[1] === program) await buildConsole();
