/**
 * Compiles src/archive/amazon.ts, with Amazon's packages, to the file amazon.cjs, which only a program with a bucket loads. The packages
 * have a thousand files and seldom change, so the result is kept for the next build.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';

const entry = 'src/archive/amazon.ts';

/** Writes amazon.cjs into the folder `out`. Returns the files that went into it. */
export async function buildAmazon(root, out) {
  const sources = [join(root, entry), join(root, 'package-lock.json'), new URL(import.meta.url)];
  const hash = createHash('sha256');
  for (const source of sources) hash.update(readFileSync(source));
  const key = hash.digest('hex');
  const cache = join(root, 'node_modules/.cache/amazon.json');
  let built = readCache(cache);
  if (built?.key !== key) {
    built = { key, ...(await bundle(root)) };
    writeCache(cache, built);
  }
  mkdirSync(out, { recursive: true });
  writeFileSync(join(out, 'amazon.cjs'), built.text);
  return built.inputs;
}

async function bundle(root) {
  const { metafile, outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: [entry],
    bundle: true,
    platform: 'node',
    target: 'node20.19',
    format: 'cjs',
    // Of ES modules, the commands that nobody uses are left out.
    mainFields: ['module', 'main'],
    minifyWhitespace: true,
    metafile: true,
    write: false,
    logLevel: 'warning',
  });
  return { text: outputFiles[0].text, inputs: Object.keys(metafile.inputs) };
}

function readCache(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'));
  } catch {
    return undefined;
  }
}

/** A cache that cannot be written costs time at the next build, nothing else. */
function writeCache(path, built) {
  try {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(`${path}.${process.pid}`, JSON.stringify(built));
    renameSync(`${path}.${process.pid}`, path);
  } catch {}
}
