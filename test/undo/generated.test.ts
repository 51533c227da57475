// Plan: nightly 400s

import t from 'tap';
import { numberSetting } from '../support/settings.ts';
import { historyOf } from './histories.ts';
import { judgeFor } from './judge.ts';
import { siteFor } from './site.ts';

const count = numberSetting('UNDO_HISTORIES', { short: 8, full: 8, nightly: 200 });
const firstSeed = numberSetting('UNDO_SEED', 1);
/** Each command replays the log since the last snapshot, which follows this many histories. */
const batchSize = 8;
const perServer = 96;

// Concurrent commands each listen for the end of the process.
process.setMaxListeners(4 * batchSize);
t.setTimeout(4 * 3_600_000);

const mark = (id) => `INSERT INTO marks VALUES (${id})`;
const nameOf = ({ seed }) => `seed${seed}`;

/** Undoes the mistake, if it changed anything. */
async function undone(site, history, period) {
  const name = nameOf(history);
  const commits = await site.history(name, ...period);
  const [start, end] = commits.filter(({ tables }) => 'marks' in tables);
  const mistakes = commits.slice(commits.indexOf(start) + 1, commits.indexOf(end));
  if (mistakes.length === 0) return { ...history, isUndone: false };
  const range = `${mistakes[0].id}..${mistakes.at(-1).id}`;
  const { code, err } = await site.undo(name, range, '--yes');
  const files = [await site.dump(name)];
  return { ...history, range, err, files, isUndone: code === 0, counts: mistakes[0].tables };
}

/** Undoes the undo or, if that was refused, skips its conflicts. */
async function continued(site, outcome, period) {
  if (outcome.range === undefined) return outcome;
  const name = nameOf(outcome);
  const { code, err } = outcome.isUndone
    ? await site.undo(name, (await site.history(name, ...period)).at(-1)?.id ?? '1', '--yes')
    : await site.undo(name, outcome.range, '--yes', '--skip-conflicts');
  const files = [...outcome.files, await site.dump(name)];
  return { ...outcome, files, err: outcome.err + err, hasSecondFailed: code !== 0 };
}

async function outcomesOf(site, histories) {
  const all = (items, work) => Promise.all(items.map(work));
  const first = await site.period(() =>
    all(histories, ({ earlier, later, mistake, ...history }) =>
      site.steps(nameOf(history), [...earlier, mark(1), ...mistake, mark(2), ...later]),
    ),
  );
  let outcomes = [];
  const second = await site.period(async () => {
    outcomes = await all(histories, (history) => undone(site, history, first));
  });
  outcomes = await all(outcomes, (outcome) => continued(site, outcome, second));
  await site.startAfresh(histories.map(nameOf));
  return outcomes;
}

t.test('the commands give what native SQLite gives without the commit, or refuse', async (t) => {
  const judge = await judgeFor(t);
  for (let seed = firstSeed; judge.wants(count); ) {
    await t.test(`from seed ${seed}`, async (t) => {
      const site = await siteFor(t);
      for (const end = seed + perServer; seed < end && judge.wants(count); seed += batchSize) {
        const histories = Array.from({ length: batchSize }, (_, at) => historyOf(seed + at));
        for (const outcome of await outcomesOf(site, histories)) await judge.judge(outcome);
      }
      t.pass(JSON.stringify(judge.totals));
    });
    if (!t.passing()) return;
  }
  t.strictSame(judge.wrong, []);
});
