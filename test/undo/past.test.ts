// Plan: long

/**
 * Undoes mistakes in generated databases with old orphans, and with filtered or transformed indexes.
 * It needs no server. past-commands.test.ts has examples of the same with the command.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../support/daemon.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { LocalDatabase } from './local-database.ts';
import { ownTextHistoryOf } from './own-text-histories.ts';
import { pastHistoryOf } from './past-histories.ts';
import { lateTriggersHistoryOf, reindexedHistoryOf } from './reindexed-histories.ts';

const count = numberSetting('UNDO_PASTS', { short: 55, full: 55, nightly: 2000 });
const batchSize = 100;
let fileCount = 0;

t.setTimeout(4 * 3_600_000);

/** Returns undefined if the mistake has failed or changed nothing. */
async function outcomeOf(history, directory) {
  const database = new LocalDatabase();
  const [first, last] = [history.earlier, history.mistake, history.later].map((steps) => {
    database.steps(steps);
    return database.images.length - 1;
  });
  const refusal = first < last && (await database.undo(first, last, join(directory, 'rows')));
  database.close();
  if (first === last) return undefined;
  const file = join(directory, `${++fileCount}.db`);
  if (!refusal) writeFileSync(file, database.images.at(-1));
  return { ...history, refusal, file, warnings: database.warnings };
}

function problemOf({ mayWarn, mustSucceed, refusal, warnings }, differences) {
  if (!refusal) {
    const isExcused = mayWarn && warnings.length > 0 && !('posts' in differences);
    return isExcused || Object.keys(differences).length === 0
      ? undefined
      : JSON.stringify(differences);
  }
  // The command offers --copy-to for the tables of a refusal.
  const isExplained =
    /\bsearch\b/.test(refusal.message) &&
    refusal.tables.some((name) => name === 'posts' || name === 'search');
  return mustSucceed || !isExplained ? `refused: ${refusal.message}` : undefined;
}

const generators = {
  'an undo gives the rows, violations and searches of native SQLite, or refuses': pastHistoryOf,
  'so it does if the index or its triggers have changed since the mistake': reindexedHistoryOf,
  'so it does if an index that missed the mistake has got triggers since': lateTriggersHistoryOf,
  'an index with its own text is as it was, and later edits get a warning': ownTextHistoryOf,
};

for (const [name, historyOf] of Object.entries(generators)) {
  t.test(name, async (t) => {
    const directory = await temporaryDirectory(t);
    const refused = [];
    const warned = [];
    const wrong = [];
    for (let seed = testSeed, left = count; left > 0; ) {
      const outcomes = [];
      while (outcomes.length < Math.min(left, batchSize)) {
        const outcome = await outcomeOf(historyOf(seed++), directory);
        if (outcome !== undefined) outcomes.push(outcome);
      }
      left -= outcomes.length;
      const judge = join(import.meta.dirname, 'past-judge.py');
      const options = {
        input: JSON.stringify(outcomes.filter(({ refusal }) => !refusal)),
        maxBuffer: 1 << 28,
        encoding: 'utf8',
      };
      const verdicts = JSON.parse(execFileSync('python3', [judge], options));
      for (const outcome of outcomes) {
        const differences = outcome.refusal ? undefined : verdicts.shift();
        const problem = problemOf(outcome, differences);
        if (problem !== undefined) wrong.push(`seed ${outcome.seed}, ${outcome.style}: ${problem}`);
        if (outcome.refusal) refused.push(outcome.seed);
        else if (problem === undefined && Object.keys(differences).length > 0)
          warned.push(outcome.seed);
      }
    }
    t.comment(`${refused.length} of ${count} were refused, with the seeds ${refused.join(' ')}`);
    t.comment(`${warned.length} differ after a warning, with the seeds ${warned.join(' ')}`);
    t.strictSame(wrong, []);
  });
}
