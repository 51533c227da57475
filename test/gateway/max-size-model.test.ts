// Plan: long

import { copyFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { numberSetting, sampleOf, testSeed } from '../support/settings.ts';
import { request } from '../support/wire.ts';
import { Harness } from './harness.ts';
import { blobs, limitPages, placements } from './quota-support.ts';

/*
 * Native SQLite runs random transactions without a limit, and its `page_count` and `freelist_count`
 * decide which of them the server must refuse. Most limits are within one page of that decision.
 */

const minSteps = numberSetting('QUOTA_STEPS', { short: 20, full: 20, nightly: 1000 });
const random = seededRandom(testSeed);
const pick = <Item>(items: readonly Item[]): Item => items[random.int(0, items.length - 1)];

const schema = `CREATE TABLE a (id INTEGER PRIMARY KEY, v); CREATE TABLE b (id INTEGER PRIMARY KEY, v);
  CREATE TABLE log (v); CREATE TABLE flag (n); INSERT INTO flag VALUES (2);
  INSERT INTO a (v) ${blobs(60, 20_000)}; INSERT INTO b (v) ${blobs(60, 3000)};
  CREATE TRIGGER logged AFTER DELETE ON b BEGIN INSERT INTO log VALUES (old.v), (old.v); END`;
const measure =
  'SELECT page_count, page_count - freelist_count FROM pragma_page_count, pragma_freelist_count';

const some = (): string => `id % ${random.int(2, 5)} = ${random.int(0, 1)}`;
const fill = (table: string): string =>
  `INSERT INTO ${table} (v) ${blobs(random.int(1, 40), pick([100, 3000, 20_000]))}`;
const additions: (() => string[])[] = [
  () => [fill('a')],
  () => [fill('b')],
  () => [fill('b')],
  () => [`UPDATE a SET v = zeroblob(${random.int(1, 9000)}) WHERE ${some()}`],
  () => ['CREATE INDEX IF NOT EXISTS by_value ON a (v)'],
  () => [
    'CREATE TABLE new (id INTEGER PRIMARY KEY, v)',
    'INSERT INTO new SELECT * FROM a',
    'DROP TABLE a',
    'ALTER TABLE new RENAME TO a',
  ],
];
const removals: (() => string[])[] = [
  () => [`DELETE FROM a WHERE ${some()}`],
  () => [`DELETE FROM b WHERE ${some()}`],
  () => [`WITH old AS (SELECT id FROM b WHERE ${some()}) DELETE FROM b WHERE id IN old`],
  () => ['SELECT 1 FROM log WHERE v IS NULL', 'DELETE FROM log'],
  () => ['DROP INDEX IF EXISTS by_value'],
];
const frames = [
  ['BEGIN', 'COMMIT'],
  ['BEGIN IMMEDIATE', 'COMMIT'],
  ['BEGIN CONCURRENT', 'COMMIT'],
  ['SAVEPOINT s', 'RELEASE s'],
];

interface Size {
  readonly file: number;
  readonly used: number;
}

interface Transaction {
  readonly statements: readonly string[];
  readonly onlyRemoves: boolean;
}

const verdicts = ['fits', 'shrinks', 'removes', 'too much data', 'too large a file'] as const;
type Verdict = (typeof verdicts)[number];

interface Step extends Transaction {
  readonly limit: number;
  readonly verdict: Verdict;
  readonly size: Size;
}

function randomTransaction({ file }: Size): Transaction {
  if (random.int(1, file > 600 ? 4 : 12) === 1)
    return { statements: ['VACUUM'], onlyRemoves: true };
  const parts = Array.from({ length: random.int(1, 3) }, () => pick(pick([additions, removals])));
  const body = parts.flatMap((part) => part());
  const [begin, end] = pick(frames);
  return {
    statements: body.length === 1 && pick([true, false]) ? body : [begin, ...body, end],
    onlyRemoves: parts.every((part) => removals.includes(part)),
  };
}

function verdictOf(limit: number, before: Size, after: Size, onlyRemoves: boolean): Verdict {
  const ceiling = 2 * limit + 256;
  if (after.file > Math.max(ceiling, before.file)) return 'too large a file';
  if (after.used <= limit) return 'fits';
  if (after.used <= before.used) return 'shrinks';
  const hasRoom = after.used <= ceiling || before.used > ceiling;
  return onlyRemoves && hasRoom ? 'removes' : 'too much data';
}

/** Generates steps until there are enough, and every verdict has occurred twice. */
function generate(directory: string): Step[] {
  const [kept, trial] = [join(directory, 'kept.db'), join(directory, 'trial.db')];
  const run = (path: string, sql: string): Size => {
    const output = sqlite(path, 'PRAGMA synchronous=OFF', sql.replace(' CONCURRENT', ''), measure);
    const [file, used] = output.trim().split(/[|\n]/).slice(-2).map(Number);
    return { file, used };
  };
  let size = run(kept, schema);
  const steps: Step[] = [];
  const countOf = (one: Verdict): number => steps.filter(({ verdict }) => verdict === one).length;
  while (steps.length < minSteps || verdicts.some((one) => countOf(one) < 2)) {
    const transaction = randomTransaction(size);
    copyFileSync(kept, trial);
    const after = run(trial, transaction.statements.join(';'));
    // Of the limits on both sides of each rule, take one with the verdict that is rarest so far.
    const fitsFile = Math.ceil((after.file - 256) / 2);
    const [{ limit, verdict }] = [after.used, after.used - 1, fitsFile, fitsFile - 1]
      .slice(pick([0, 0, 2]))
      .concat(after.used)
      .filter((limit) => limit > 0)
      .map((limit) => ({ limit, verdict: verdictOf(limit, size, after, transaction.onlyRemoves) }))
      .sort((a, b) => countOf(a.verdict) - countOf(b.verdict));
    if (!verdict.startsWith('too')) {
      renameSync(trial, kept);
      size = after;
    }
    steps.push({ ...transaction, limit, verdict, size });
  }
  return steps;
}

const steps = generate(await temporaryDirectory(t));
t.comment(`${steps.length} transactions`);

for (const [name, options] of sampleOf('QUOTA_PLACEMENTS', Object.entries(placements), 2)) {
  t.test(`max-size refuses what the model refuses, ${name}`, async (t) => {
    const harness = new Harness(options);
    const [client, other] = [await harness.open(), await harness.open()];
    await client.exec(schema);
    for (const { limit, size, statements, verdict } of steps) {
      await limitPages(client, limit);
      await client.exec(`PRAGMA secure_delete=${pick(['ON', 'OFF'])}`);
      const isOptimistic = /^BEGIN CONCURRENT(?!.*(CREATE|DROP))/.test(statements.join());
      let outcome = '';
      for (const [at, sql] of statements.entries()) {
        outcome = await client.exec(sql);
        // A commit that changes no size makes a concurrent transaction move to a newer version.
        if (isOptimistic && at === 1) other.send(request.execSql('UPDATE flag SET n = 5 - n'));
        if (outcome.startsWith('failure')) break;
      }
      const isRefused = /^failure 13 .*max-size/.test(outcome);
      if (isRefused) await client.exec('ROLLBACK');
      await other.next();
      const found = [isRefused || outcome.replace(/^result.*/, 'ok'), await client.query(measure)];
      const wanted = [verdict.startsWith('too') || 'ok', `${size.file}|${size.used}`];
      const label = `${verdict} under ${limit} pages: ${statements.join('; ')}`;
      if (!t.strictSame(found, wanted, label)) return;
    }
    t.equal(await client.query('PRAGMA integrity_check'), 'ok');
  });
}
