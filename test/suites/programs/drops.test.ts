// Plan: long, downloads

/** Generated programs that drop tables, compared with the last release and under `dqlited migrate`. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { errorTable } from '../../../src/base/error-table.ts';
import { builtRelease } from '../../support/built-release.ts';
import { dqlited } from '../../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastRelease } from '../../support/releases.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { type FrontEnd, frontEnds, wrappingFrontEnds } from './front-ends.ts';
import { columns, type Program, programOf, shrink, textOf } from './program.ts';
import { noReference, recentSqlite } from './reference.ts';
import { differences, hasFailure, type Result } from './result.ts';
import { forSeeds, Subject } from './subject.ts';

const seeds = numberSetting('DROP_SEEDS', { short: 15, full: 15, nightly: 1000 });
const options = { skip: noReference, timeout: 300_000 + seeds * 4000 };
t.setTimeout(3 * options.timeout);

const base = await temporaryDirectory(t);
const cluster = await TestCluster.empty(t);
const leader = await cluster.add();
// Half of the programs reach the leader through this follower.
await cluster.add();
const old = await startDaemon({
  command: builtRelease(lastRelease().commit),
  directory: await temporaryDirectory(t),
});
t.teardown(() => old.kill());

/** Fails the test with a small program for which `problemsOf` returns anything. */
async function judge(t, seed: number, what: string, problemsOf): Promise<boolean> {
  if ((await problemsOf(programOf(seed))).length === 0) return true;
  const problems = (program) => problemsOf(program).catch(() => []);
  const small = await shrink(programOf(seed), async (one) => (await problems(one)).length > 0);
  t.comment(`seed ${seed}:\n${textOf(small)}${(await problems(small)).join('\n')}`);
  return t.fail(`TEST_SEED=${seed} DROP_SEEDS=1 differs ${what}`, { at: null, stack: '' });
}

/** Returns true if the first outcome in which `result` differs from `other` is the refusal. */
function isRefusedFirst({ outcomes }: Result, other: Result): boolean {
  const line = outcomes.find((one, at) => one !== other.outcomes[at]);
  return line?.endsWith(errorTable.dropAffectsRows.message) === true;
}

t.test(
  'a program does what it did on the last release, or its drop is refused',
  options,
  async (t) => {
    const port = Number(leader.address.split(':')[1]);
    const lanes = await Promise.all(
      cluster.addresses.map(async (address, lane) => ({
        now: await Subject.open(t, { address, port }, `lane${lane}`),
        before: await Subject.open(t, old, `lane${lane}`),
      })),
    );
    const counts = { equal: 0, refused: 0, admitted: 0 };
    const inOwnTransaction = frontEnds.find(({ name }) => name === 'plain HTTP');
    await forSeeds(testSeed, seeds, lanes, async (seed, { before, now }) => {
      for (const frontEnd of [...frontEnds, ...wrappingFrontEnds]) {
        const compare = async (program: Program): Promise<string[]> => {
          const [expected, got] = await Promise.all(
            [before, now].map((one) => one.run(program, frontEnd)),
          );
          let found = differences(expected, got);
          if (found.length === 0) counts.equal++;
          else if (isRefusedFirst(got, expected) && !frontEnd.isDriver) {
            counts.refused++;
            found = [];
          } else if (isRefusedFirst(expected, got)) {
            // 0.9.0 refuses more in a transaction that the server begins than in the client's own.
            counts.admitted++;
            const { contents } = await before.run(program, inOwnTransaction);
            const isRefusedLater = isRefusedFirst(got, { ...got, outcomes: [] });
            found = isRefusedLater ? [] : differences({ ...got, contents }, got);
          }
          return found;
        };
        if (!(await judge(t, seed, `through ${frontEnd.name}`, compare))) return false;
      }
      return true;
    });
    t.comment(`told: ${JSON.stringify(counts)}`);
    t.ok(counts.equal > 0 && counts.refused > 0, 'both outcomes occur');
  },
);

let folders = 0;

/** Applies each script as a file, which has one outcome, and stops at the first that fails. */
const migrations: FrontEnd = {
  name: 'dqlited migrate',
  isSession: false,
  stopsAtError: true,
  async run({ address, database }, scripts) {
    const folder = join(base, String(folders++));
    mkdirSync(folder);
    for (const [at, script] of [[], ...scripts].entries())
      writeFileSync(join(folder, `${at}.sql`), script.join(';\n'));
    const run = (...args: string[]) => dqlited([...args, '--servers', address]);
    const { code, err } = await run('migrate', database, folder, '--baseline', '0.sql');
    await run('sql', database, 'DROP TABLE IF EXISTS dqlited_migrations');
    if (code === 0) return scripts.map(() => [{}]);
    const [, file, error] = /(\d)\.sql(?:, line \d+)?: (.*)/.exec(err);
    const failure = { error: error.replace(/.*: afterwards.*/, 'more orphans') };
    return [...Array.from({ length: Number(file) - 1 }, () => [{}]), [failure]];
  },
};

/**
 * Returns the contents that the sqlite3 shell leaves if it runs each script as one transaction, with
 * foreign keys off during each DROP TABLE. Returns undefined if a statement fails.
 */
function nativeContents({ scripts, setup }: Program, mode: string): string[] | undefined {
  const shell = (path: string, lines: string[]) =>
    spawnSync(join(recentSqlite.command, 'sqlite3'), ['-bail', '-json', path], {
      input: lines.join('\n'),
      encoding: 'utf8',
    });
  const switchTo = (isOn: boolean) => `.dbconfig enable_fkey ${isOn ? 'on' : 'off'}`;
  const path = join(base, `${folders++}.db`);
  const quick = 'PRAGMA synchronous=OFF;';
  shell(path, [quick, ...setup.map((sql) => `${sql};`)]);
  for (const script of scripts) {
    let isOn = mode !== 'off';
    const first = switchTo(isOn);
    const lines = script.flatMap((sql) => {
      if (/^(BEGIN|COMMIT)/.test(sql)) return [];
      if (sql.startsWith('DROP TABLE')) return [switchTo(false), `${sql};`, switchTo(isOn)];
      if (!sql.startsWith('PRAGMA foreign_keys')) return `${sql};`;
      isOn = sql.endsWith('ON');
      return switchTo(isOn);
    });
    if (shell(path, [quick, first, 'BEGIN;', ...lines, 'COMMIT;']).status !== 0) return undefined;
  }
  const query = (sql: string) => JSON.parse(shell(path, [sql]).stdout || '[]').map(Object.values);
  const schema = query(
    "SELECT type, name, sql FROM sqlite_schema WHERE name NOT GLOB 'search_*' AND name NOT GLOB 'sqlite_*'",
  );
  const selects = schema.flatMap(([type, name]) =>
    type === 'table' ? `SELECT '${name}' AS owner, ${columns} FROM ${name}` : [],
  );
  return [...schema, ...query(selects.join(' UNION ALL '))]
    .map((row) => JSON.stringify(row))
    .sort();
}

t.test('a migration equals SQLite with foreign keys off for each drop', options, async (t) => {
  const port = Number(leader.address.split(':')[1]);
  const counts = { applied: 0, orphans: 0, failed: 0 };
  for (const mode of ['auto', 'on', 'off']) {
    const subject = await Subject.open(t, { address: leader.address, port }, mode, mode);
    const compare = async ({ scripts: all, setup }: Program): Promise<string[]> => {
      // The command refuses a whole folder if one of its files rolls back.
      const scripts = all.filter((script) => !script.includes('ROLLBACK'));
      const got = await subject.run({ scripts, setup }, migrations);
      const failure = hasFailure(got) ? got.outcomes.at(-1) : undefined;
      const applied = got.outcomes.length - Number(hasFailure(got));
      const contents = nativeContents({ setup, scripts: scripts.slice(0, applied) }, mode) ?? [];
      const hasOrphans = failure?.endsWith('more orphans');
      counts[failure === undefined ? 'applied' : hasOrphans ? 'orphans' : 'failed']++;
      const upToFailure = { setup, scripts: scripts.slice(0, applied + 1) };
      if (failure !== undefined && !hasOrphans && nativeContents(upToFailure, mode) !== undefined)
        return [`only here: ${failure}`];
      return differences({ ...got, contents }, got);
    };
    await forSeeds(testSeed, seeds, [subject], (seed) => judge(t, seed, `with ${mode}`, compare));
  }
  t.comment(`told: ${JSON.stringify(counts)}`);
  t.ok(counts.applied > 0 && counts.orphans > 0, 'both outcomes occur');
});

t.test('under a leader of 0.9.0, a file that drops a parent has keys off throughout', async (t) => {
  const folder = join(base, 'old');
  mkdirSync(folder);
  const run = (...args: string[]) => dqlited([...args, '--servers', old.address]);
  const migrate = (name: string, sql: string) => {
    writeFileSync(join(folder, name), sql);
    return run('migrate', 'shop', folder);
  };
  const posts = async () =>
    (await run('sql', '--format', 'csv', 'shop', 'SELECT * FROM posts')).out;
  await migrate(
    '1.sql',
    `CREATE TABLE users (id INTEGER PRIMARY KEY); CREATE TABLE posts (user REFERENCES users ON DELETE CASCADE);
    CREATE TABLE unused (x); INSERT INTO users VALUES (1), (2); INSERT INTO posts VALUES (1), (2)`,
  );
  const replace = `PRAGMA foreign_keys=ON; DROP TABLE users; CREATE TABLE users (id INTEGER PRIMARY KEY);
    INSERT INTO users VALUES (1), (2);`;
  t.match(await migrate('2.sql', `${replace} DELETE FROM users WHERE id = 1`), {
    code: 1,
    err: /rows of posts refer to missing rows of users/,
  });
  t.match(await migrate('2.sql', replace), { code: 0 });
  t.match(await posts(), /^user\s+1\s+2\s+$/);
  t.match(await migrate('3.sql', 'DROP TABLE unused; DELETE FROM users WHERE id = 1'), { code: 0 });
  t.match(await posts(), /^user\s+2\s+$/, 'an unrelated drop leaves them on');
});
