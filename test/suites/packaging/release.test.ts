// Plan: long, downloads

import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { condaPrograms } from '../interop/tools.ts';

t.setTimeout(300_000);
const options = { cwd: join(import.meta.dirname, '../../..'), encoding: 'utf8' };
const linter = condaPrograms('actionlint');

t.test('actionlint accepts the workflows', { skip: linter.missing ?? false }, async (t) => {
  const { status, stderr, stdout } = spawnSync(join(linter.command, 'actionlint'), options);
  t.equal(status, 0, 'it finds no problem', { stdout, stderr });
});

t.test('a tag that differs from the version makes no release', async (t) => {
  t.match(spawnSync('.ci/release', ['v0.0.1'], options), { status: 2, stderr: /needs the tag v/ });
});

t.test('a release fails if one of its files cannot be built', async (t) => {
  const args = [
    '--import=tsx',
    'scripts/release.ts',
    '--complete',
    '--out',
    await temporaryDirectory(t),
  ];
  const result = spawnSync('env', ['PATH=/nonexistent', process.execPath, ...args], options);
  t.match(result, { status: 1, stderr: 'the Debian package needs dpkg-deb' });
});

t.test('every crate in the native code has its notice', async (t) => {
  const cwd = join(options.cwd, 'native-aio');
  const args = ['tree', '--workspace', '--locked', '--edges=normal', '--prefix=none'];
  const crates = new Set(
    spawnSync('cargo', args, { ...options, cwd }).stdout.match(/^\S+ v\S+$/gm),
  );
  const notices = readFileSync(join(cwd, 'LICENSES'), 'utf8');
  t.ok(crates.size > 0);
  for (const crate of crates) t.ok(notices.includes(`${crate.replace(' v', ' ')} (`), crate);
});
