import { spawnSync } from 'node:child_process';
import t from 'tap';
import { testedReleases, withEdits } from './old-tests/checkout.ts';
import { differences } from './old-tests/differences.ts';
import { repairs, supersededFiles } from './old-tests/repairs.ts';

const edits = [...differences, ...repairs];
const git = (...args) => spawnSync('git', args, { cwd: import.meta.dirname, encoding: 'utf8' });

t.test('every difference has a valid reason, and every edit is explained', async (t) => {
  const reasons = ['corrected wrong result', 'reworded message'];
  t.strictSame(
    differences.filter(({ reason }) => !reasons.includes(reason)),
    [],
  );
  t.strictSame(
    edits.filter(({ why, before, after }) => !why || !before || before === after),
    [],
  );
});

t.test('every entry belongs to a release whose tests run', async (t) => {
  const versions = testedReleases.map(({ version }) => version);
  const listed = [...edits.map(({ release }) => release), ...Object.keys(supersededFiles)];
  t.strictSame(
    listed.filter((version) => !versions.includes(version)),
    [],
  );
  t.notOk(supersededFiles[versions.at(-1)], 'nothing supersedes the last release');
});

for (const { version, commit } of testedReleases) {
  const skip = git('cat-file', '-e', commit).status !== 0 && 'needs the git history';
  t.test(`every edit applies to the tests of ${version}`, { skip }, async (t) => {
    const paths = edits
      .filter(({ release }) => release === version)
      .map(({ file }) => `test/${file}`);
    for (const path of new Set(paths)) {
      const source = git('show', `${commit}:${path}`).stdout;
      t.not(withEdits(source, version, path), source, path);
    }
  });
}
