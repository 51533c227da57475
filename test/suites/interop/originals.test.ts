// Plan: long, downloads

/**
 * The SQL that the server adds to SQLite must behave like its original, except as originals/README.md
 * says. The generators read that page, and avoid only the inputs of the differences that it lists.
 */
import t from 'tap';
import {
  addedFunctionNames,
  addedTableFunctionNames,
} from '../../../src/sql-extensions/functions/added-functions.ts';
import { program, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { nightlyOnly, numberSetting, testSeed, textSetting } from '../../support/settings.ts';
import { alterColumnFamilies } from './originals/alter-column.ts';
import { differences, exampleSetup } from './originals/differences.ts';
import { isCompared, noOriginals, type Outcome, originals, serverAt } from './originals/engines.ts';
import { scalarFamilies } from './originals/scalars.ts';
import { Script, type Statement } from './originals/script.ts';
import { tableFamilies } from './originals/tables.ts';
import { vectorIndexFamilies } from './originals/vector-indexes.ts';

const families = {
  ...scalarFamilies,
  ...tableFamilies,
  ...vectorIndexFamilies,
  ...alterColumnFamilies,
};
const total = numberSetting('ORIGINAL_STATEMENTS', { short: 500, full: 500, nightly: 20_000 });
const perFamily = total / Object.keys(families).length;
const maxReported = numberSetting('ORIGINAL_FAILURES', 3);
const options = { skip: noOriginals, timeout: 900_000 };

t.setTimeout(1_800_000);
// Another release's program can take the place of this checkout's.
const command = textSetting('ORIGINAL_SUBJECT', program);
const daemon = await startDaemon({ directory: await temporaryDirectory(t), command });
t.teardown(() => daemon.kill());
const server = serverAt(daemon.address);

const real = /(?<=^|[ '])-?\d+\.\d+(?:e[+-]\d+)?(?=$|[ '])/gm;

/** Versions of SQLite print the same real number in different ways. */
function textOf(rows: readonly string[], isOrdered = false): string {
  const lines = rows.map((row) => row.replace(real, (text) => Number(text).toExponential(16)));
  return [rows.length, ...(isOrdered ? lines : lines.sort())].join('\n');
}

/** The wording of errors is not compared. */
function agree(ours: Outcome, theirs: Outcome, { isOrdered }: Statement, tolerance = 0): boolean {
  if ('error' in ours || 'error' in theirs) return 'error' in ours && 'error' in theirs;
  const [one, other] = [textOf(ours, isOrdered), textOf(theirs, isOrdered)];
  const [reals, expected] = [one, other].map((text) => (text.match(real) ?? []).map(Number));
  const isNear = (value: number, i: number): boolean =>
    value === expected[i] ||
    Math.abs(value - expected[i]) <= tolerance * Math.max(1, Math.abs(value));
  return one.replace(real, '#') === other.replace(real, '#') && reals.every(isNear);
}

t.test('every added function has a generator', async (t) => {
  const covered = Object.keys(families).flatMap((name) => name.split(' '));
  const missing = [...addedFunctionNames, ...addedTableFunctionNames].filter(
    (name) => !covered.includes(name),
  );
  t.strictSame(missing, []);
});

for (const [name, { original, tolerance, write }] of Object.entries(families)) {
  const when = isCompared(original) ? options : { ...options, ...nightlyOnly };
  t.test(`${name}: generated statements agree with ${original}`, when, async (t) => {
    const scripts: Statement[][] = [];
    let count = 0;
    while (count < perFamily) {
      const script = new Script(testSeed + scripts.length);
      write(script);
      scripts.push(script.statements);
      count += script.statements.length;
    }
    const [ours, theirs] = await Promise.all([
      server(scripts.map((script) => script.map(({ sql }) => sql))),
      originals[original](
        scripts.map((script) => script.map(({ equivalent, sql }) => equivalent ?? sql)),
      ),
    ]);
    // After a script's first difference, its databases may differ too.
    const failures = scripts.flatMap((script, i) => {
      const at = script.findIndex((one, j) => !agree(ours[i][j], theirs[i][j], one, tolerance));
      if (at < 0) return [];
      const before = script.slice(0, at).filter(({ sql }) => !/^(SELECT|WITH)/.test(sql));
      return [
        [
          ...before.map(({ sql }) => `  ${sql};`),
          `seed ${testSeed + i}: ${script[at].sql}`,
          `dqlited: ${JSON.stringify(ours[i][at])}`,
          `${original}: ${JSON.stringify(theirs[i][at])}`,
        ].join('\n'),
      ];
    });
    for (const failure of failures.slice(0, maxReported)) t.comment(failure);
    const refused = theirs.flat().filter((outcome) => 'error' in outcome).length;
    t.comment(
      `told: ${name}: ${count} statements, ${refused} that ${original} refuses, ${failures.length} of ${scripts.length} scripts differ`,
    );
    t.equal(failures.length, 0, 'no script differs');
    t.ok(refused < count * 0.75, 'statements also succeed');
  });
}

t.test('each listed difference has the results that it shows', options, async (t) => {
  const resultOf = (outcomes: readonly Outcome[]): string =>
    outcomes.some((outcome) => 'error' in outcome) ? 'error' : String(outcomes.at(-1));
  t.ok(differences.length > 0);
  for (const [original, engine] of Object.entries(originals)) {
    const rows = differences.filter((one) => one.original === original);
    const scriptOf = ({ example }) => [
      ...(/\b[ti]\b/.test(example.join()) ? exampleSetup : []),
      ...example,
    ];
    for (const [i, outcomes] of (await server(rows.map(scriptOf))).entries())
      t.equal(resultOf(outcomes), rows[i].ours, `${rows[i].name}: dqlited`, { outcomes });
    if (!isCompared(original)) continue;
    const defined = rows.filter(({ theirs }) => theirs !== undefined);
    for (const [i, outcomes] of (await engine(defined.map(scriptOf))).entries())
      t.equal(resultOf(outcomes), defined[i].theirs, `${defined[i].name}: ${original}`, {
        outcomes,
      });
  }
  t.strictSame(
    differences.filter((one) => !(one.original in originals) || one.ours === one.theirs),
    [],
  );
});
