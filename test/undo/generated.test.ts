// Plan: long

import { numberSetting, testSeed } from '../support/settings.ts';
import { historyOf } from './histories.ts';
import { judgeFor } from './judge.ts';
import { siteFor } from './site.ts';

const count = numberSetting('UNDO_HISTORIES', { short: 4, full: 4, nightly: 200 });
const firstSeed = testSeed;
/** Each command replays the log since the last snapshot, which follows this many histories. */
const batchSize = Math.min(8, count);
const perServer = 200;

// Concurrent commands each listen for the end of the process.
process.setMaxListeners(4 * batchSize);

const mark = (id) => `INSERT INTO marks VALUES (${id})`;
const nameOf = ({ seed }) => `seed${seed}`;

/** The judge knows the identities of rows, which the log lacks for FTS5 tables, and judges skipped rows. */
async function undo(site, ...args) {
  const result = await site.undo(...args, '--yes');
  const isInDoubt =
    /because (the archive cannot tell.* rows of notes_content or|some rows may exist twice)/;
  return isInDoubt.test(result.err) ? site.undo(...args, '--yes', '--no-strict') : result;
}

/** Undoes the mistake, if it changed anything. */
async function undone(site, history, period) {
  const name = nameOf(history);
  const commits = await site.history(name, ...period);
  const [start, end] = commits.filter(({ tables }) => 'marks' in tables);
  const mistakes = commits.slice(commits.indexOf(start) + 1, commits.indexOf(end));
  if (mistakes.length === 0) return { ...history, isUndone: false };
  const range = `${mistakes[0].id}..${mistakes.at(-1).id}`;
  const { code, err } = await undo(site, name, range);
  const files = [await site.dump(name)];
  return { ...history, range, err, files, isUndone: code === 0, counts: mistakes[0].tables };
}

/** Undoes the undo or, if that was refused, skips its conflicts. */
async function continued(site, outcome, period) {
  if (outcome.range === undefined) return outcome;
  const name = nameOf(outcome);
  const { code, err } = outcome.isUndone
    ? await undo(site, name, (await site.history(name, ...period)).at(-1)?.id ?? '1')
    : await undo(site, name, outcome.range, '--skip-conflicts');
  const files = [...outcome.files, await site.dump(name)];
  return { ...outcome, files, err: outcome.err + err, hasSecondFailed: code !== 0 };
}

async function outcomesOf(site, histories) {
  const all = (items, work) => Promise.all(items.map(work));
  await all(histories, (history) => site.steps(nameOf(history), history.earlier));
  const first = await site.period(() =>
    all(histories, ({ later, mistake, ...history }) =>
      site.steps(nameOf(history), [mark(1), ...mistake, mark(2), ...later]),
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

async function judgeAll(judge, outcomes) {
  for (const outcome of outcomes) await judge.judge(outcome);
  process.stdout.write(`# up to seed ${outcomes.at(-1).seed}: ${JSON.stringify(judge.totals)}\n`);
}

/** Runs `work` with a stand-in for the test that owns its servers and directories. */
async function withTeardown(work) {
  const steps = [];
  try {
    return await work({ teardown: (step) => steps.unshift(step) });
  } finally {
    for (const step of steps) await step();
  }
}

async function runOnOneServer(owner, judge, from) {
  const site = await siteFor(owner, ['--sql-threads', '0']);
  let judging = Promise.resolve();
  for (let seed = from; seed < from + perServer && judge.wants(count); seed += batchSize) {
    const histories = Array.from({ length: batchSize }, (_, at) => historyOf(seed + at));
    // The judge works on one batch while the server runs the next.
    const [outcomes] = await Promise.all([outcomesOf(site, histories), judging]);
    judging = judgeAll(judge, outcomes);
  }
  await judging;
}

const { totals, wrong } = await withTeardown(async (owner) => {
  const judge = await judgeFor(owner);
  for (let seed = firstSeed; judge.wants(count); seed += perServer) {
    await withTeardown((owner) => runOnOneServer(owner, judge, seed));
  }
  return judge;
});

// Imported last, so that tap's timeout does not limit the size of the run.
const { default: t } = await import('tap');

t.test('the commands give what native SQLite gives without the commit, or refuse', async (t) => {
  t.strictSame(wrong, []);
  t.ok(totals.independent > 0, JSON.stringify(totals));
});
