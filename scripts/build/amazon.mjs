/**
 * Bundles src/archive/store/amazon.ts and the AWS SDK packages into amazon.cjs, which a server loads only
 * when it uses an S3 bucket. The packages have a thousand files and rarely change, so the bundle is
 * cached between builds.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';

const entry = 'src/archive/store/amazon.ts';

/**
 * Writes amazon.cjs to the directory `out`, and returns the paths of the files that were bundled
 * into it.
 */
export async function buildAmazon(root, out) {
  const sources = [join(root, entry), join(root, 'package-lock.json'), new URL(import.meta.url)];
  // The cached paths are relative to `root`, and checkouts may share node_modules through a symlink.
  const hash = createHash('sha256').update(root);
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
    // Prefer ES modules, so that tree shaking removes unused commands.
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

/**
 * Writes the bundle to the cache. Errors are ignored, because a missing cache only slows down the
 * next build.
 */
function writeCache(path, built) {
  try {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(`${path}.${process.pid}`, JSON.stringify(built));
    renameSync(`${path}.${process.pid}`, path);
  } catch {}
}
