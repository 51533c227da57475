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

const count = numberSetting('UNDO_PASTS', { short: 10, full: 10, nightly: 2000 });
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
  return { ...history, refusal, file };
}

function problemOf({ mustSucceed, refusal }, differences) {
  if (!refusal)
    return Object.keys(differences).length === 0 ? undefined : JSON.stringify(differences);
  const isExplained = refusal.message.includes('the full-text index search');
  return mustSucceed || !isExplained ? `refused: ${refusal.message}` : undefined;
}

/** Returns a history of one of the other generators in which plain triggers maintain the index. */
function plainHistoryOf(seed) {
  const historyOf = [pastHistoryOf, ownTextHistoryOf, reindexedHistoryOf][seed % 3];
  for (let other = 1000 * seed; ; other++) {
    const history = historyOf(other);
    if (history.mustSucceed) return history;
  }
}

const generators = {
  'an index that plain triggers keep equal to its table is restored exactly': plainHistoryOf,
  'an undo gives the rows, violations and searches of native SQLite, or refuses': pastHistoryOf,
  'so it does if the index or its triggers have changed since the mistake': reindexedHistoryOf,
  'so it does if an index that missed the mistake has got triggers since': lateTriggersHistoryOf,
  'so it does if the index has its own text, and the rows were edited since': ownTextHistoryOf,
};

for (const [name, historyOf] of Object.entries(generators)) {
  t.test(name, async (t) => {
    const directory = await temporaryDirectory(t);
    let [exactCount, refusedCount] = [0, 0];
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
        else if (outcome.refusal) refusedCount++;
        else exactCount++;
      }
    }
    t.comment(`${exactCount} exact, ${refusedCount} refused`);
    t.strictSame(wrong, []);
  });
}
