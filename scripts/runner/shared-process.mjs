/**
 * Runs several test files in this process, one after another. Each file becomes a subtest, and
 * receives that subtest when it imports `t` from tap.
 *
 * Usage, after the tests are compiled: node scripts/runner/shared-process.mjs FILE...
 */
import { pathToFileURL } from 'node:url';
import { compiledPath, tapBundle } from './compile-tests.mjs';
import { totalCpuSeconds } from './parallel.mjs';

const fileTimeoutMs = 300_000;

// Remove the file names from `process.argv`, or tap would name its temporary directories after them.
const files = process.argv.splice(2);
const { t, setDefaultTest } = await import(pathToFileURL(tapBundle).href);

t.setTimeout(0);
for (const file of files) {
  const cpuBefore = totalCpuSeconds();
  let test;
  await t.test(file, { timeout: fileTimeoutMs }, async (subtest) => {
    test = subtest;
    setDefaultTest(test);
    await import(pathToFileURL(compiledPath(file)).href);
  });
  if (test.count === 0) t.fail(`${file} has reported no test`);
  t.comment(`time of ${file}: ${(totalCpuSeconds() - cpuBefore).toFixed(1)} s of CPU`);
}
