// Plan: long, downloads

/*
 * Compares pragmas with native SQLite, and all of them in the nightly run. All paths through the
 * server must agree with each other. They may differ from SQLite only where the reference says so,
 * and it must list nothing else.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { Harness, show } from '../../gateway/harness.ts';
import { required } from '../../run/application.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { isNightly, numberSetting, textSetting } from '../../support/settings.ts';
import { request } from '../../support/wire.ts';
import { shippedNode } from '../interop/tools.ts';
import { programsFor } from './programs.ts';

t.setTimeout(1_800_000);

const harnessWith = (moving, limits = {}) =>
  new Harness({ moving, limits, machineLimits: { maxDatabases: 10_000 } });
const [short, long, moved] = ['none', 'long', 'all'].map((moving) => harnessWith(moving));

/** The alternatives to a new statement on the main thread, where reads share a connection. */
const paths = Object.entries({
  'on its own connection, uncached': {
    harness: harnessWith('none', { statementCacheBytes: 0, maxReadConnectionsPerDatabase: 0 }),
  },
  'prepared once': { harness: short, prepares: true },
  'replayed before a long statement': { harness: long },
  'in concurrent transactions': {
    harness: long,
    rewrite: (sql) => sql.replace(/^BEGIN$/, 'BEGIN CONCURRENT'),
  },
  'moved to a thread': { harness: moved },
  'prepared once and moved': { harness: moved, prepares: true },
  'compiled on a thread': { harness: moved, rewrite: (sql) => `/*${' '.repeat(100)}*/${sql}` },
});
const pathsEach = numberSetting('PRAGMA_PATHS', { short: 1, full: 1, nightly: paths.length });
/** Only one in this many programs takes other paths too. Each pragma has more programs than that. */
const stride = isNightly ? 1 : 5;
const selected = new RegExp(textSetting('PRAGMAS', '.'));
let databases = 0;
let compared = 0;

async function natively(programs) {
  const script = join(import.meta.dirname, 'native.mjs');
  const options = { input: JSON.stringify(programs), maxBuffer: 1 << 28 };
  return JSON.parse(
    execFileSync(required(shippedNode()), [script, await temporaryDirectory(t)], options),
  );
}

async function resultOf(client, sql) {
  const rows = [];
  for (;;) {
    const response = await client.next();
    if (response?.kind !== 'rows') return show(response);
    const { batch } = response;
    for (const row of batch.rows)
      rows.push(row.map(({ value = null }) => `${typeof value} ${value}`));
    if (!batch.done) continue;
    // Each connection registers a pragma's module when it first uses the function.
    const stable = sql.includes('module_list')
      ? rows.filter(([name]) => !name.includes('pragma_')).sort()
      : rows;
    return JSON.stringify([batch.columns, ...stable]);
  }
}

async function run({ steps }, { harness, prepares, rewrite = (sql) => sql }) {
  const name = `database-${databases++}`;
  const [own, other] = [await harness.open(name), await harness.open(name)];
  const prepared = new Map();
  const results = [];
  for (const { isOthers, sql } of steps) {
    const client = isOthers ? other : own;
    if (prepares && !prepared.has(sql)) {
      client.send(request.prepare(sql));
      const response = await client.next();
      if (response.kind === 'statement') prepared.set(sql, response.statement);
    }
    client.send(
      prepared.has(sql) ? request.query(prepared.get(sql)) : request.querySql(rewrite(sql)),
    );
    results.push((await resultOf(client, sql)).replace(name, 'database'));
  }
  for (const { session } of [own, other]) session.close();
  compared += steps.length;
  return results;
}

/** Returns the situation in which each pragma of the reference's table differs. */
function documented() {
  const page = readFileSync(
    join(import.meta.dirname, '../../../docs/reference/compatibility.md'),
    'utf8',
  );
  const [section] = page.split('\n## Pragmas\n')[1].split('\n## ');
  return [...section.matchAll(/^\| (`.+?) \| (.+?) \|/gm)].flatMap(([, names, situation]) =>
    names.match(/\w+/g).map((pragma) => ({ pragma, situation })),
  );
}

const [[listed]] = await natively([[{ sql: 'PRAGMA pragma_list' }]]);
const names = new Set([
  ...JSON.parse(listed)
    .slice(1)
    .map(([value]) => value.split(' ')[1]),
  ...(await (await short.open()).query('PRAGMA pragma_list')).split(' '),
]);
/** The sampling interval of the pragmas, unless PRAGMAS selects some. */
const pragmaStride = isNightly || selected.source !== '.' ? 1 : 12;
const chosen = [...names].filter((name, i) => selected.test(name) && i % pragmaStride === 0);
const programs = chosen.flatMap(programsFor);
// The heap limits last as long as the native process, so each such program gets its own.
const isGlobal = ({ pragma }) => pragma.endsWith('heap_limit');
const together = await natively(programs.map((one) => (isGlobal(one) ? [] : one.steps)));
const rows = documented().filter(
  ({ pragma }) => chosen.includes(pragma) || (!names.has(pragma) && selected.test(pragma)),
);
const unused = new Set(rows);

async function check(t, program, number) {
  const { pragma, steps, title } = program;
  const compare = (name, found, wanted, isExcused = () => false) => {
    const wrong = steps.flatMap((step, i) =>
      found[i] === wanted[i] || isExcused(step)
        ? []
        : `step ${i}, ${step.sql}: ${found[i]}, not ${wanted[i]}`,
    );
    t.ok(wrong.length === 0, [`${pragma} ${title}, ${name}`, ...wrong.slice(0, 2)].join('; '), {
      diagnostic: false,
    });
  };
  const [expected] = isGlobal(program) ? await natively([steps]) : [together[number]];
  const usual = await run(program, { harness: short });
  compare('as in SQLite', usual, expected, ({ situations }) => {
    const row = rows.find((one) => one.pragma === pragma && situations?.includes(one.situation));
    unused.delete(row);
    return row !== undefined;
  });
  if (number % stride !== 0) return;
  for (let i = 0; i < pathsEach; i++) {
    const [name, path] = paths[(number + i) % paths.length];
    compare(name, await run(program, path), usual);
  }
}

t.test('each pragma gives the results of SQLite on each path', async (t) => {
  t.setTimeout(1_800_000);
  for (const [number, program] of programs.entries()) await check(t, program, number);
  t.same([...unused], [], 'each difference in the reference exists');
  t.comment(`${chosen.length} pragmas, ${programs.length} programs, ${compared} statements`);
});
