import { execFileSync } from 'node:child_process';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { compiledPath, compileFolder } from '../../../scripts/compile-tests.mjs';
import { program } from '../../support/daemon.ts';
import { differences } from './differences.ts';

const root = join(import.meta.dirname, '../../..');

/**
 * The modules through which old tests run the command line, the importer and the client in their
 * own process. They get today's versions of these. Anything else that they import, such as an
 * encoder or a random generator, is a tool of the test, and comes from the release.
 */
const entryPoints =
  /'(?:\.\.\/)+(src\/(?:cli\/main|cli\/table-import\/import-table|base\/errors)\.ts|packages\/client\/src\/(?:index|connection|database-connection)\.ts)'/g;

/**
 * Unpacks a release from the git history, and points its tests at today's build. Returns the
 * directory and the test files, which are removed when `t` ends.
 */
export async function checkOutTests(t, { commit, version }) {
  mkdirSync(join(root, 'test/interop/bin'), { recursive: true });
  const directory = mkdtempSync(join(root, `test/interop/bin/tests-of-${version}-`));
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

  const files = [];
  for (const name of readdirSync(join(directory, 'test'), { recursive: true })) {
    if (!name.endsWith('.ts')) continue;
    const path = join(directory, 'test', name);
    const source = withDifferences(readFileSync(path, 'utf8'), version, name);
    writeFileSync(path, source.replace(entryPoints, `'${relative(dirname(path), root)}/$1'`));
    if (name.endsWith('.test.ts')) files.push({ name, source, script: compiled(`test/${name}`) });
  }
  await compileFolder(relative(root, directory));
  return { directory, files };
}

/** Replaces the expectations that `differences` lists, so that the rest of each test still runs. */
function withDifferences(source, version, name) {
  let changed = source;
  for (const { release, file, before, after } of differences) {
    if (release !== version || `${file}.test.ts` !== name) continue;
    if (!changed.includes(before)) throw new Error(`${name} of ${version} lacks: ${before}`);
    changed = changed.replaceAll(before, () => after);
  }
  return changed;
}
