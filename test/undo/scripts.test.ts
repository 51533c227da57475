// Plan: long

/**
 * Plans undos from native SQLite's pages, and has native SQLite run their scripts. It needs no
 * server, so it covers many more histories than generated.test.ts does in the same time.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ChangeFinder } from '../../src/changes/diff/change-finder.ts';
import { summarize } from '../../src/undo/commit-summary.ts';
import { Refusal } from '../../src/undo/refusal.ts';
import { planReversal } from '../../src/undo/reversal.ts';
import { RowFile } from '../../src/undo/row-file.ts';
import { RowHistory } from '../../src/undo/row-history.ts';
import { UndoScript } from '../../src/undo/undo-script.ts';
import { schemaOf } from '../../src/undo/version-diff.ts';
import { schemaQueries } from '../changes/diff/native.ts';
import { numberSetting, testSeed } from '../support/settings.ts';
import { historyOf } from './histories.ts';
import { judgeFor } from './judge.ts';

const count = numberSetting('UNDO_SCRIPTS', { short: 30, full: 30, nightly: 2000 });
const firstSeed = testSeed;

t.setTimeout(4 * 3_600_000);

/** Caches SQLite's answers, because all histories have nearly the same tables. */
function cached(ask) {
  const answers = new Map();
  return (...question) => {
    const key = JSON.stringify(question);
    if (!answers.has(key)) answers.set(key, ask.apply(schemaQueries, question));
    return answers.get(key);
  };
}

const queries = {
  storedKeyOf: cached(schemaQueries.storedKeyOf),
  defaultsOf: cached(schemaQueries.defaultsOf),
};

function pagesOf(path, version) {
  const image = readFileSync(path);
  const page = (number) => image.subarray((number - 1) * 4096, number * 4096);
  const copyPages = ([number], target, offset) => target.set(page(number), offset);
  return { version, pageCount: image.length / 4096, page, copyPages };
}

function versionsOf(before, after) {
  const numbers = Array.from({ length: after.pageCount }, (_, at) => at + 1);
  const changed = numbers.filter((number) => !after.page(number).equals(before.page(number)));
  return { before, after, changed, dropsDatabase: false };
}

/** The directory has an image from before the first commit, and one from after each. */
async function answer(directory, { imageCount, mistakeCount, skips }) {
  const images = Array.from({ length: imageCount }, (_, at) =>
    pagesOf(join(directory, String(at)), at),
  );
  const commits = images.slice(1).map((after, at) => versionsOf(images[at], after));
  const versions = versionsOf(images[0], images[mistakeCount]);
  const { tables } = summarize(new ChangeFinder(queries), queries, versions, () => true);
  const counts = Object.fromEntries(
    [...tables].map(([name, rows]) => [
      name,
      { inserted: rows.insert, updated: rows.update, deleted: rows.delete },
    ]),
  );
  const file = new RowFile(join(directory, 'rows'));
  const history = new RowHistory({ selection: {}, queries, file });
  let script = '';
  try {
    for (const commit of commits.slice(0, mistakeCount)) history.add(commit, 'mistake');
    const reversal = planReversal(
      versions,
      history,
      schemaOf(images.at(-1), queries),
      queries,
      () => schemaQueries,
    );
    for (const commit of commits.slice(mistakeCount)) history.add(commit, 'later');
    const options = { skipsConflicts: skips, checksForeignKeys: true, hasMath: true };
    await new UndoScript(reversal, options).print((sql) => {
      script += `${sql};\n`;
    });
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
  }
  file.close();
  return { counts, script };
}

t.test(
  'a script gives what native SQLite gives without the commit, or changes nothing',
  async (t) => {
    const judge = await judgeFor(t, answer);
    for (let seed = firstSeed; judge.wants(count); seed++) {
      await judge.judge(historyOf(seed));
      if (seed % 100 === 0) t.comment(`seed ${seed}: ${JSON.stringify(judge.totals)}`);
    }
    t.strictSame(judge.wrong, []);
    t.ok(judge.totals.renumbered > 0 && judge.totals.refused > 0, JSON.stringify(judge.totals));
  },
);
