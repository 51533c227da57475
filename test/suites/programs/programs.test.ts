// Plan: long, downloads

/** Generated programs must do on a server what they do in native SQLite. */
import t from 'tap';
import { daemonFor } from '../../support/daemon.ts';
import { numberSetting, testSeed, textSetting } from '../../support/settings.ts';
import { frontEndOf, frontEnds } from './front-ends.ts';
import { programOf, shrink, textOf } from './program.ts';
import { clauses, noReference, Reference } from './reference.ts';
import { differences, divergesAtViolation, hasFailure } from './result.ts';
import { forSeeds, Subject } from './subject.ts';

const first = testSeed;
const seeds = numberSetting('PROGRAM_SEEDS', { short: 15, full: 15, nightly: 1000 });
const modes = textSetting('PROGRAM_MODES', 'auto on off').split(' ');
/** A mode's run stops once this many programs have failed. */
const maxFailures = numberSetting('PROGRAM_FAILURES', 3);
const options = { skip: noReference, timeout: 300_000 + seeds * 500 };

t.setTimeout(3 * options.timeout);
// On a busy machine, moving statements to threads would take most of a long run's time.
const server = await daemonFor(t, seeds > 1000 ? ['--sql-threads', '0'] : []);

function referenceFor(t): Reference {
  const reference = new Reference();
  t.teardown(() => reference.close());
  return reference;
}

for (const mode of modes) {
  t.test(`programs do what they do in SQLite: foreign-keys ${mode}`, options, async (t) => {
    const reference = referenceFor(t);
    const subjects = await Subject.openLanes(t, server, mode);
    const counts = { programs: 0, covered: 0, failing: 0, undecided: 0 };
    let failures = 0;
    await forSeeds(first, seeds, subjects, async (seed, subject) => {
      const frontEnd = frontEndOf(seed, mode);
      const compare = async (program, tally = { ...counts }) => {
        let expected = await reference.run(program, frontEnd, mode);
        if (expected === undefined) return [];
        if (expected.isCovered) tally.covered++;
        else if (mode === 'auto') expected = await reference.run(program, frontEnd, 'on');
        tally.programs++;
        if (hasFailure(expected.result)) tally.failing++;
        const got = await subject.run(program, frontEnd);
        // See `may_miscount` in reference.py.
        if (!(expected.mayMiscount && divergesAtViolation(expected.result, got)))
          return differences(expected.result, got);
        tally.undecided++;
        return [];
      };
      const found = await compare(programOf(seed), counts);
      if (seed % 100 === 0) t.comment(`seed ${seed}: ${JSON.stringify(counts)}`);
      if (found.length === 0) return true;
      const small = await shrink(programOf(seed), async (one) => (await compare(one)).length > 0);
      const again = await compare(small);
      t.comment(`seed ${seed}:\n${textOf(small)}${(again.length > 0 ? again : found).join('\n')}`);
      t.fail(`TEST_SEED=${seed} PROGRAM_SEEDS=1 differs through ${frontEnd.name}`, {
        at: null,
        stack: '',
      });
      return ++failures < maxFailures;
    });
    t.comment(
      `told: ${mode}: ${counts.programs} programs, ${counts.covered} under the rule, ${counts.failing} with a failing statement, ${counts.undecided} that the reference cannot judge`,
    );
    t.equal(counts.programs, seeds);
  });
}

t.test('the programs tell the rule from one that lacks any clause', options, async (t) => {
  const reference = referenceFor(t);
  const subject = await Subject.open(t, server, 'clauses');
  const [driver, libsql] = frontEnds;
  for (const [without, clause] of Object.entries(clauses)) {
    const frontEnd = ['losses', 'consent', 'refills'].includes(without) ? libsql : driver;
    let found: number | undefined;
    for (let seed = 1; seed <= 5000 && found === undefined; seed++) {
      const program = programOf(seed);
      const whole = await reference.run(program, frontEnd, 'auto');
      const { result } = await reference.run(program, frontEnd, 'auto', without);
      if (differences(whole.result, result).length === 0) continue;
      if (differences(result, await subject.run(program, frontEnd)).length > 0) found = seed;
    }
    t.ok(found, `${clause}: seed ${found}`);
    t.comment(`told: ${without}: seed ${found}`);
  }
});
