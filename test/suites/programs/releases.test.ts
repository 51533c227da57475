// Plan: long, downloads

/**
 * Runs the generated programs on the last two releases, and sorts those whose result has changed into
 * classes. programs.test.ts shows that today's results are those of the reference.
 */
import t from 'tap';
import { builtRelease } from '../../support/built-release.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { releases } from '../../support/releases.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { frontEndOf } from './front-ends.ts';
import { programOf, shrink, textOf } from './program.ts';
import { noReference, Reference } from './reference.ts';
import { differences, divergesAtViolation, hasFailure } from './result.ts';
import { forSeeds, Subject } from './subject.ts';

const first = testSeed;
const seeds = numberSetting('PROGRAM_SEEDS', { short: 25, full: 25, nightly: 1000 });
const options = { skip: noReference, timeout: 600_000 + seeds * 500 };
const broken = 'ran as in SQLite with foreign keys on or off, and now fails';
const changed = 'ran correctly, and now has another result';
const failsOnKeptRows = 'cascaded as in SQLite, and now fails on the rows that are kept';

t.setTimeout(2 * options.timeout);

const isSame = (one, other) => differences(one, other).length === 0;

/** Says how a program's result has changed, by comparing both results with that of SQLite. */
function classOf(before, now, inSqlite): string | undefined {
  if (isSame(before, now)) return undefined;
  if (isSame(before, inSqlite)) {
    if (!hasFailure(before))
      return hasFailure(now) ? failsOnKeptRows : 'ran as in SQLite, and now keeps child rows';
    return `failed as in SQLite, and now ${hasFailure(now) ? 'follows the rule, with a failure' : 'succeeds'}`;
  }
  const isRefused = before.outcomes.some(
    (line) => line.includes(' fails: ') && !inSqlite.outcomes.includes(line),
  );
  const was = isRefused ? 'failed unlike SQLite' : 'skipped actions or checks';
  if (isSame(now, inSqlite)) return `${was}, and now runs as in SQLite`;
  if (hasFailure(before) || !hasFailure(now)) return `${was}, and now follows the rule`;
  return `${was}, and now fails ${hasFailure(inSqlite) ? 'where SQLite fails too' : 'on the rows that are kept'}`;
}

function edited({ scripts, setup }, pattern: RegExp, replacement: string) {
  return {
    setup,
    scripts: scripts.map((one) => one.map((sql) => sql.replace(pattern, replacement))),
  };
}

for (const { commit, version } of releases().slice(-2)) {
  t.test(`no program that ${version} ran correctly changes`, options, async (t) => {
    const directory = await temporaryDirectory(t);
    const server = await startDaemon({
      directory,
      command: builtRelease(commit),
      flags: ['--sql-threads', '0'],
    });
    const reference = new Reference();
    t.teardown(async () => {
      reference.close();
      await server.kill();
    });
    const subjects = await Subject.openLanes(t, server, 'auto');
    const classes = new Map<string, number[]>();
    await forSeeds(first, seeds, subjects, async (seed, subject) => {
      const frontEnd = frontEndOf(seed, 'auto');
      const classify = async (program) => {
        const now = await reference.run(program, frontEnd, 'auto');
        if (now === undefined) return undefined;
        const inSqlite = now.isCovered ? await reference.run(program, frontEnd, 'on') : now;
        const before = await subject.run(program, frontEnd);
        const name = classOf(before, now.result, inSqlite.result);
        if (name === undefined) return name;
        const counting = await reference.run(program, frontEnd, 'auto', 'counts');
        if (!isSame(now.result, counting.result))
          return 'took a count for a copy, and now does not';
        const uncorrected = await reference.run(program, frontEnd, 'auto', 'corrections');
        const isCorrected = !isSame(now.result, uncorrected.result);
        if (!isCorrected && version !== '0.4.0')
          return now.mayMiscount && divergesAtViolation(now.result, before)
            ? 'cannot be judged'
            : changed;
        // What remains for 0.4.0 are the changes that 0.5.0 announced.
        if (!isCorrected && name !== failsOnKeptRows) return name;
        // A program whose cascade loses child rows has not run correctly, even if it rolled back.
        const committed = edited(program, /^ROLLBACK$/, 'COMMIT');
        const on = await reference.run(committed, frontEnd, 'on');
        const off = await reference.run(
          edited(committed, /keys = ON/, 'keys = OFF'),
          frontEnd,
          'off',
        );
        if (isCorrected) {
          if (hasFailure(before))
            return `failed, and now ${hasFailure(now.result) ? 'fails in another way' : 'succeeds'}`;
          if (!isSame(before, uncorrected.result)) return name;
          if (isSame(before, off.result)) return changed;
          return `lost child rows, and now ${hasFailure(now.result) ? 'fails on' : 'keeps'} them`;
        }
        const isIntact =
          !hasFailure(off.result) && `${on.result.contents}` === `${off.result.contents}`;
        return isIntact ? broken : name;
      };
      const name = (await classify(programOf(seed))) ?? 'is unchanged';
      if (!classes.has(name)) classes.set(name, []);
      if (seed % 100 === 0)
        t.comment(
          `seed ${seed}: ${[...classes].map(([one, all]) => `${one}: ${all.length}`).join('; ')}`,
        );
      if (classes.get(name).push(seed) <= 3 && [broken, changed].includes(name))
        t.comment(
          textOf(await shrink(programOf(seed), async (one) => (await classify(one)) === name)),
        );
      return true;
    });
    for (const [name, all] of classes)
      t.comment(`told: ${version}: ${name}: ${all.length}, such as seeds ${all.slice(0, 5)}`);
    t.ok(classes.has('is unchanged'));
    for (const name of [broken, changed]) t.strictSame(classes.get(name) ?? [], [], name);
  });
}
