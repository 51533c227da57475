import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import semver from 'semver';
import t from 'tap';

const root = join(import.meta.dirname, '../../..');
const read = (path) => readFileSync(join(root, path), 'utf8');
const files = (pattern) =>
  execFileSync('git', ['ls-files', pattern], { cwd: root, encoding: 'utf8' }).trim().split('\n');
const { engines, version } = JSON.parse(read('package.json'));
const lock = JSON.parse(read('package-lock.json'));

t.test('the packages of a release have one version', (t) => {
  for (const path of files('packages/*/package.json')) {
    t.equal(JSON.parse(read(path)).version, version, path);
  }
  t.equal(lock.version, version, 'the lock file');
  t.end();
});

t.test('each package that users install accepts the oldest Node.js that we support', (t) => {
  const oldest = semver.minVersion(engines.node);
  const demanding = Object.entries(lock.packages)
    .filter(([, { dev, peer }]) => !dev && !peer)
    .filter(([, one]) => !semver.satisfies(oldest, one.engines?.node ?? '*'));
  t.strictSame(
    demanding.map(([path]) => path),
    [],
  );
  t.end();
});

t.test('no page and no example takes one of our names from the registry', (t) => {
  const byName =
    /\b(npm (install|i|add)|npx|(bun|yarn|pnpm|deno) add)\b[^\n`#|&]* (npm:)?(dqlited|@dqlited\/[\w-]+)(@\S*)?(?=[\s`])/;
  t.strictSame(
    files('*.md').filter((path) => byName.test(read(path))),
    [],
  );
  const wanted = files('examples/*/package.json')
    .flatMap((path) => Object.entries(JSON.parse(read(path)).dependencies))
    .filter(([name, from]) => name.includes('dqlited') && !from.startsWith('file:'));
  t.strictSame(wanted, []);
  t.end();
});
