import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { changeIn } from './changes.ts';

t.test('the change starts at the given base, at the upstream branch, or a day ago', async (t) => {
  const cwd = await temporaryDirectory(t);
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@example.com'];
  const git = (...args) => execFileSync('git', [...author, ...args], { cwd, stdio: 'pipe' });
  const commit = (name, day) => {
    writeFileSync(join(cwd, name), `${name}\nsecond\nthird\n`);
    git('add', '.');
    const command = ['git', ...author, 'commit', '--no-gpg-sign', '--message', name];
    execFileSync('env', [`GIT_COMMITTER_DATE=2020-01-${day}T12:00:00Z`, ...command], { cwd });
  };
  const changed = (base?) => [...changeIn(cwd, base).lines.keys()];
  git('init', '--initial-branch', 'main');
  commit('first', 10);
  commit('old', 11);
  commit('a name', 20);
  commit('new', 20);
  t.strictSame(changed(), ['a name', 'new']);
  t.strictSame(changed('HEAD~3'), ['a name', 'new', 'old']);
  t.throws(() => changed('absent'), /"absent" is not a commit/);
  git('checkout', '--track', '-b', 'topic', 'main');
  t.strictSame(changed(), ['a name', 'new'], 'a branch that equals its upstream');
  git('mv', 'first', 'moved');
  commit('topic', 20);
  writeFileSync(join(cwd, 'old'), 'old\n2nd\nthird\nfourth\n');
  t.strictSame(Object.fromEntries(changeIn(cwd).lines), {
    first: [],
    moved: [],
    old: [2, 4],
    topic: [1, 2, 3],
  });
});
