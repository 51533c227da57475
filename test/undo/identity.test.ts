// Plan: long

import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { SqlRunner } from '../../src/cli/sql-runner.ts';
import { dqlited } from '../support/command-line.ts';
import { nightlyOnly, numberSetting, testSeed } from '../support/settings.ts';
import { countsOf, familyOf, IdentityModel, stateQuery } from './identity-model.ts';
import { siteFor } from './site.ts';

const count = numberSetting('UNDO_FAMILIES', { short: 16, full: 16, nightly: 200 });
const firstSeed = testSeed;
/** Each command replays the log since the last snapshot, which follows this many histories. */
const batchSize = 8;
const perServer = 200;

t.setTimeout(4 * 3_600_000);
// Concurrent commands each listen for the end of the process.
process.setMaxListeners(4 * batchSize);

const plain = (sql) => sql.replace(/\[.*?\]/gs, '');
const twinned = (sql) => sql.replace(/[[\]]/g, '');
const nameOf = ({ seed }) => `seed${seed}`;

/** Runs a family's steps in its database and in temporary tables, and returns the states of those. */
async function statesOf(site, family) {
  const database = nameOf(family);
  const runner = new SqlRunner([site.daemon.address], database);
  const connection = await runner.connect(undefined);
  const exec = (sql) => connection.exec(sql, []);
  const run = (sql) => exec(`BEGIN; ${sql}; COMMIT`).catch(() => exec('ROLLBACK'));
  const steps = [family.setup, ...family.mistake, ...family.later];
  const states = [];
  try {
    await exec(`PRAGMA foreign_keys = ${Number(family.enforces)}`);
    for (const step of steps) await run(plain(step));
    for (const step of steps) {
      await run(twinned(step).replaceAll('CREATE', 'CREATE TEMP'));
      for await (const { rows } of connection.query(twinned(stateQuery(family)), []))
        states.push(JSON.parse(rows[0][0].value));
    }
  } finally {
    runner.close();
  }
  const mode = family.enforces ? 'on' : 'off';
  await dqlited(['database', 'set', database, 'foreign-keys', mode, ...site.servers]);
  return states;
}

/** Returns the outcome, or throws what is wrong. */
async function judge(site, family, states, period, isWatched) {
  const name = nameOf(family);
  const [, ...commits] = await site.history(name, ...period);
  const counts = states.slice(1).map((state, at) => countsOf(states[at], state));
  const listed = (some) => some.filter((one) => Object.keys(one).length > 0);
  const found = commits.map(({ tables }) => tables);
  // Without the hook, a transaction that changes no value leaves no trace.
  if (!isWatched && found.length !== listed(counts).length) return 'traceless';
  if (isWatched && !isDeepStrictEqual(found, listed(counts)))
    throw new Error(`history lists ${JSON.stringify(found)}`);
  const model = new IdentityModel(family, states);
  if (model.isEmpty) return 'empty';
  const last = commits[listed(counts.slice(0, family.mistake.length)).length - 1];
  const flags = [
    `${commits[0].id}..${last.id}`,
    '--yes',
    ...(family.only ? ['--table', family.only] : []),
  ];
  const state = async () => JSON.parse(await site.sql(name, plain(stateQuery(family))));
  const live = await state();
  for (const skips of [false, true]) {
    const { code, err } = await site.undo(name, ...flags, ...(skips ? ['--skip-conflicts'] : []));
    const result = await state();
    // With the identities, only skipped rows can be in doubt.
    const mayDoubt = !isWatched || err.includes('may exist twice');
    if (mayDoubt && code === 1 && err.includes('--no-strict') && isDeepStrictEqual(result, live))
      return 'refused';
    const problem = skips ? model.judgePart(result) : model.judgeWhole(code === 0, result);
    if (problem || err.includes('warning: ') || (skips && code !== 0))
      throw new Error(`${problem}\n${err}`);
    if (code === 0) return skips ? 'skipped' : 'undone';
  }
}

function compare(title, engine, from, end) {
  // children.test.ts has examples of an undo without the identities.
  const options = engine === 'wa-sqlite' ? nightlyOnly : {};
  t.test(`${title} (seeds ${from} to ${end - 1})`, options, async (t) => {
    const site = await siteFor(t, ['--sql-threads', '0', '--engine', engine]);
    const totals = {};
    for (let seed = from; seed < end; seed += batchSize) {
      const families = Array.from({ length: batchSize }, (_, at) => familyOf(seed + at));
      let states = [];
      const period = await site.period(async () => {
        states = await Promise.all(families.map((family) => statesOf(site, family)));
      });
      const outcomes = families.map((family, at) =>
        judge(site, family, states[at], period, engine === 'sqlite-wasm').catch(({ message }) => {
          t.comment(
            plain(
              Object.entries(family)
                .map(([key, value]) => `${key}: ${[value].flat().join(' | ')}`)
                .join('\n'),
            ),
          );
          t.comment(message);
          return 'wrong';
        }),
      );
      for (const outcome of await Promise.all(outcomes))
        totals[outcome] = (totals[outcome] ?? 0) + 1;
      await site.startAfresh(families.map(nameOf));
    }
    t.ok((totals.undone > 0 || engine === 'wa-sqlite') && !totals.wrong, JSON.stringify(totals));
  });
}

for (let seed = firstSeed; seed < firstSeed + count; seed += perServer) {
  const size = Math.min(perServer, firstSeed + count - seed);
  compare('history and undo follow the identities of rows', 'sqlite-wasm', seed, seed + size);
  compare(
    'without the identities, an undo is exact or refuses',
    'wa-sqlite',
    seed,
    seed + size / 4,
  );
}
