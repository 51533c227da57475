import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { compiledPath, compileFile } from '../../../../scripts/runner/compile-tests.mjs';
import { program } from '../../../support/daemon.ts';
import { freePort } from '../../../support/ports.ts';
import { releases } from '../../../support/releases.ts';
import { toolCache } from '../../../support/tool-cache.ts';
import { differences } from './differences.ts';
import { repairs } from './repairs.ts';

const root = join(import.meta.dirname, '../../../..');

/** The last two releases, oldest first. */
export const testedReleases = releases().slice(-2);

/**
 * Old tests get today's versions of these modules. Anything else that they import, such as an
 * encoder or a random generator, is a tool of the test, and comes from the release.
 */
const currentModules = [
  // Tests run the command line, the importer and the client in their own process through these.
  'src/cli/',
  'src/admin/',
  'src/base/errors.ts',
  'src/native/endpoints.ts',
  'src/runtime/native/endpoints.ts',
  'packages/client/',
  // These share the ports and the CPUs with the tests that run at the same time.
  'test/support/ports.ts',
  'test/support/until.ts',
];

/** Where those modules are today, if they have moved. */
const moved = { 'src/native/endpoints.ts': 'src/runtime/native/endpoints.ts' };

/**
 * Unpacks a release from the git history into a directory that is removed when `t` ends. `compile`
 * points one of its test files at today's build, and returns the script to run.
 */
export function checkOutTests(t, { commit, version }) {
  mkdirSync(toolCache, { recursive: true });
  const directory = mkdtempSync(join(toolCache, `tests-of-${version}-`));
  const compiled = (path) => compiledPath(relative(root, join(directory, path)));
  t.teardown(() => {
    for (const path of [directory, dirname(compiled('any.ts'))]) {
      rmSync(path, { recursive: true, force: true });
    }
  });
  const archive = join(directory, 'release.tar');
  execFileSync('git', ['-C', root, 'archive', '--output', archive, commit]);
  execFileSync('tar', ['-xf', archive, '-C', directory]);

  for (const path of ['bin/dqlited', 'dist', 'native-aio', 'node_modules', 'package.json']) {
    rmSync(join(directory, path), { recursive: true, force: true });
    symlinkSync(path === 'bin/dqlited' ? program : join(root, path), join(directory, path));
  }
  // The release's setup would replace today's build with its own.
  writeFileSync(join(directory, 'scripts/setup.mjs'), '');

  const read = (path) => readFileSync(join(directory, path), 'utf8');
  const seen = new Set();
  async function compileWithImports(path) {
    if (seen.has(path)) return;
    seen.add(path);
    const isTest = path.startsWith('test/');
    let source = isTest ? await adapted(read(path), version, path) : read(path);
    for (const [literal, specifier] of source.matchAll(/'(\.[./\w-]+\.ts)'/g)) {
      const target = join(dirname(path), specifier);
      if (isTest && currentModules.some((prefix) => target.startsWith(prefix))) {
        const current = relative(
          dirname(join(directory, path)),
          join(root, moved[target] ?? target),
        );
        source = source.replace(literal, `'${current}'`);
      } else if (existsSync(join(directory, target))) await compileWithImports(target);
    }
    // A failure report quotes the file.
    if (isTest) writeFileSync(join(directory, path), source);
    await compileFile(relative(root, join(directory, path)), source);
  }

  const files = readdirSync(join(directory, 'test'), { recursive: true })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => ({ name, source: read(`test/${name}`) }));
  const compile = async (name) => {
    await compileWithImports(`test/${name}`);
    return compiled(`test/${name}`);
  };
  return { directory, files, compile };
}

/** Applies the listed edits, enables the tests that need CI, and fits the file to today's runs. */
async function adapted(source, version, path) {
  let changed = withEdits(source, version, path).replace(/(?<=const ciOnly = ).*/, '{};');
  // The demo's constant has been renamed.
  changed = changed.replace('{ DATABASE, DemoLoad }', '{ demoDatabase as DATABASE, DemoLoad }');
  // Without a size, `read` returns only one chunk in Node.js 26.
  changed = changed.replace(/\b(out|err)\.read\(\)/g, '$1.read($1.readableLength)');
  // Today's copy of the test may be listening on the same port.
  for (const port of new Set(changed.match(/(?<=\.listen\()\d{4,5}\b/g))) {
    changed = changed.replaceAll(port, await freePort());
  }
  return changed;
}

/** Applies a file's `differences` and `repairs`. Throws if one of them matches nothing. */
export function withEdits(source, version, path) {
  let changed = source;
  for (const { release, file, before, after } of [...differences, ...repairs]) {
    if (release !== version || `test/${file}` !== path) continue;
    if (!changed.includes(before)) throw new Error(`${path} of ${version} lacks: ${before}`);
    changed = changed.replaceAll(before, () => after);
  }
  return changed;
}
