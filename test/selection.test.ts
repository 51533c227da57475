// Plan: short 5s

import { execFileSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { changeIn } from '../scripts/runner/changes.ts';
import {
  budgetMinutes,
  nightlyJobs,
  runSeconds,
  runsNightly,
  select,
  shareCount,
} from '../scripts/runner/selection.ts';
import { planOf, plansUnder } from './plan.ts';
import { temporaryDirectory } from './support/daemon.ts';

const plans = plansUnder('test');
const commits = Array.from({ length: shareCount }, (_, index) => (0xabcdef00 + index).toString(16));
const changeOf = (paths) => ({ description: '', lines: new Map(paths.map((path) => [path, [1]])) });
const changes = {
  nothing: changeOf([]),
  'one module': changeOf(['src/raft/election.ts']),
  everything: changeOf(plans.map(({ file }) => file)),
};
const jobsOf = ({ always, share, touched, others }) => [...always, ...share, ...touched, ...others];
const namesOf = (jobs) => jobs.map(({ name }) => name);

for (const [title, change] of Object.entries(changes)) {
  const runs = commits.map((commit) => jobsOf(select(plans, commit, change)));

  t.test(`a change to ${title}: every run is within the budget`, async (t) => {
    t.ok(Math.max(...runs.map(runSeconds)) <= budgetMinutes * 60);
    // A single file cannot use both CPUs, so it must leave room for a wrong estimate.
    const tooLong = runs.flat().filter(({ seconds }) => seconds > (budgetMinutes * 60) / 1.5);
    t.strictSame(namesOf(tooLong), []);
  });

  t.test(`a change to ${title}: every file and every nightly part gets its turn`, async (t) => {
    const files = new Set(runs.flat().map(({ plan }) => plan));
    const wanted = plans.filter(({ traits }) => !traits.has('no-turns'));
    t.equal(files.size, wanted.length);
    t.strictSame(
      namesOf(runs.flat().filter(({ isNightly }) => isNightly)).sort(),
      namesOf(wanted.filter(runsNightly).flatMap(nightlyJobs)).sort(),
    );
  });

  t.test(`a change to ${title}: credentials, page deltas and recovery are tested`, async (t) => {
    for (const name of [
      'access/tokens',
      'credential-lifetime',
      'multi-server/page-deltas',
      'multi-server/recover',
    ]) {
      const { file } = plans.find((plan) => plan.file.endsWith(`/${name}.test.ts`));
      t.ok(
        runs.every((jobs) => namesOf(jobs).includes(file)),
        file,
      );
    }
  });
}

t.test('a change to one module runs all the long files that cover it', async (t) => {
  for (const module of ['archive', 'raft', 'security', 'undo']) {
    const change = changeOf([`src/${module}/file.ts`]);
    const wanted = plans.filter(
      ({ kind, covers }) => kind === 'long' && covers.includes(`src/${module}`),
    );
    const missing = commits.flatMap((commit) => {
      const selected = jobsOf(select(plans, commit, change)).map(({ plan }) => plan);
      return wanted.filter((plan) => !selected.includes(plan)).map(({ file }) => file);
    });
    t.ok(wanted.length > 0);
    t.strictSame(missing, [], module);
  }
});

t.test('when not all tests of a change fit, the ones that it edited most do', async (t) => {
  const { file } = plans.findLast(({ kind }) => kind === 'long');
  const change = changeOf(plans.map(({ file }) => file));
  change.lines.set(file, [1, 2, 3]);
  for (const commit of commits) {
    const selection = select(plans, commit, change);
    t.ok(selection.excess > 0 && namesOf(jobsOf(selection)).includes(file), commit);
  }
});

t.test('a tag is read clause by clause, and a mistake in it is an error', async (t) => {
  const read = (tag) => planOf('test/raft/a.test.ts', `// Plan: ${tag}\n`);
  t.strictSame(read('long 40s, nightly 3x200s, covers src/vfs, may-skip "no, never", alone'), {
    file: 'test/raft/a.test.ts',
    kind: 'long',
    seconds: 40,
    nightly: { parts: 3, seconds: 200 },
    covers: ['test/raft', 'src/raft', 'src/vfs'],
    traits: new Set(['alone']),
    allowedSkips: ['no, never'],
  });
  t.equal(read('nightly 60s').kind, 'nightly');
  t.equal(planOf('test/raft/a.test.ts', '').kind, 'short');
  for (const tag of ['long', 'long 2x5s', 'long 5s, short 5s', 'lone', 'nightly 0x5s', 'covers']) {
    t.throws(() => read(tag), /is not a valid clause/, tag);
  }
});

t.test('every path that a tag covers exists', async (t) => {
  // The first two paths are implied, and not written in the tag.
  const paths = new Set(plans.flatMap(({ covers }) => covers.slice(2)));
  t.strictSame(
    [...paths].filter((path) => !existsSync(join(import.meta.dirname, '..', path))),
    [],
  );
});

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
