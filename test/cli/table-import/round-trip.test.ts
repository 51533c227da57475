// Plan: long, shared-servers

import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { downloads } from '../../../packages/console/src/downloads.ts';
import { seededRandom } from '../../../src/base/random.ts';
import { dqlited } from '../../support/command-line.ts';
import { sqlite } from '../../support/native-sqlite.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { sqlCommand } from '../sql-command.ts';
import { importerFor } from './importer.ts';

t.setTimeout(600_000);

const { address, exec, load, path, select } = await importerFor(t);

const pieces = [
  ...'",;|\t\n\r \0\'\\é😀x',
  '\r\n',
  'NULL',
  '007',
  '1,5',
  '1.250',
  "x'00'",
  'Total',
  'sep=;',
  'AAAA',
];

function randomTable(random) {
  const pick = (list) => list[random.int(0, list.length - 1)];
  const bytes = (count) => Buffer.from(Array.from({ length: count }, () => random.int(0, 255)));
  const float = () => bytes(8).readDoubleLE() || 0;
  const makers = {
    INTEGER: () => ({
      type: 'integer',
      value: pick([0n, 2n ** 63n - 1n, -(2n ** 63n), bytes(8).readBigInt64LE()]),
    }),
    REAL: () => ({
      type: 'float',
      value: pick([float(), float(), 1.125, 5, 1e20, 5e-324, 1 / 0, -1 / 0]),
    }),
    TEXT: () => ({
      type: 'textWithNul',
      value: Array.from({ length: random.int(0, 4) }, () => pick(pieces)).join(''),
    }),
    BLOB: () => ({ type: 'blob', value: bytes(random.int(0, 7)) }),
    BOOLEAN: () => ({ type: 'integer', value: pick([0n, 1n]) }),
    JSON: () => ({ type: 'text', value: pick(['', ' ', '1,5', '(8.50)', '1,234.50', '[1]']) }),
    DATE: () => ({ type: 'text', value: `2026-01-${random.int(10, 28)}` }),
  };
  const types = Array.from({ length: random.int(1, 4) }, () => pick(Object.keys(makers)));
  const [before, after] = pick([
    ['', ''],
    [' ', ''],
    ["'", "'"],
  ]);
  const names = types.map(
    (_, i) => `"${before}${pick(['c', 'a b', 'a,b', 'a;b', 'q""', '20'])}${i}${after}"`,
  );
  const rows = Array.from({ length: random.int(0, 8) }, () =>
    types.map((type) => (random.int(0, 3) === 0 ? { type: 'null' } : makers[type]())),
  );
  return { definition: names.map((name, i) => `${name} ${types[i]}`).join(), names, rows };
}

t.test('random tables come back the same from every format that can be imported', async (t) => {
  const first = testSeed;
  const count = numberSetting('ROUND_TRIP_SEEDS', { short: 12, full: 12, nightly: 100 });
  for (let seed = first; seed < first + count; seed++) {
    const { definition, names, rows } = randomTable(seededRandom(seed));
    await exec(`DROP TABLE IF EXISTS source; CREATE TABLE source (${definition})`);
    const tuples = rows.map((row) => `(${row.map(() => '?')})`);
    if (rows.length > 0) await exec(`INSERT INTO source VALUES ${tuples}`, rows.flat());
    const exact = names.map(
      (name) => `typeof(${name}), iif(typeof(${name}) = 'real', ${name}, hex(${name}))`,
    );
    const contentOf = (table) => select(`SELECT ${exact} FROM ${table}`);
    const wanted = await contentOf('source');
    const check = (format, text, got) => {
      if (isDeepStrictEqual(got, wanted)) return;
      t.fail(`TEST_SEED=${seed}, ${format}: ${JSON.stringify([definition, text, got])}`, {
        diagnostic: false,
      });
    };
    for (const format of ['csv', 'json', 'arrays']) {
      const { out } = await sqlCommand(address, [
        'app',
        '--format',
        format,
        'SELECT * FROM source',
      ]);
      const response = await fetch(`http://${address}/app?format=${format}`, {
        method: 'POST',
        body: 'SELECT * FROM source',
      });
      for (const text of new Set([out, await response.text()])) {
        const { error } = await load(
          text,
          format === 'csv' ? { null: '' } : { blobs: 'base64' },
          `CREATE TABLE t (${definition})`,
        );
        check(format, text, error ?? (await contentOf('t')));
      }
    }
    const { out: script } = await sqlCommand(address, ['app', '.dump source']);
    await exec('DROP TABLE source');
    const { err } = await sqlCommand(address, ['app'], script);
    check('SQL', script, err || (await contentOf('source')));
    if (seed % 10 !== 0) continue;
    writeFileSync(path, script);
    t.equal(
      sqlite(':memory:', `.read ${path}`, 'SELECT count(*) FROM source').trim(),
      `${rows.length}`,
    );
  }
  t.pass(`${count} tables`);
});

t.test('blank rows, rows of NULLs and a column named sep=; come back from CSV', async (t) => {
  for (const [definition, values] of [
    [
      'a TEXT, b TEXT',
      "('x', 'y'), (' ', ' '), ('', ''), (NULL, NULL), ('Total', NULL), ('\t', '')",
    ],
    ['a TEXT', "(NULL), (' '), (''), ('x'), (NULL)"],
    ['"sep=;" TEXT', "('c'), ('d'), ('a;b'), ('e')"],
    ['"sep=," TEXT', "('a,b'), ('c')"],
  ]) {
    await exec(`DROP TABLE IF EXISTS source; CREATE TABLE source (${definition});
      INSERT INTO source VALUES ${values}`);
    const { out } = await sqlCommand(address, ['app', '--format', 'csv', 'SELECT * FROM source']);
    const names = (await select("SELECT name FROM pragma_table_info('source')")).flat();
    const rows = await select('SELECT * FROM source');
    for (const schema of ['', `CREATE TABLE t (${definition})`]) {
      const got = await load(out, { null: '' }, schema);
      t.strictSame([got.names, got.rows], [names, rows], JSON.stringify([out, schema]));
    }
  }
  // This file is ambiguous: its first line could be a `sep=` directive or a header. The import must
  // ask for a flag, unless an existing table shows which it is.
  const doubtful = '"sep=;"\na;b\nc\n';
  t.match((await load(doubtful, { null: '' })).error, /--(skip|delimiter)/);
  t.strictSame((await load(doubtful, {}, 'CREATE TABLE t("sep=;")')).rows, [['a;b'], ['c']]);
});

t.test('the command that the console prints reads its download back exactly', async (t) => {
  const cellOf = (value) => {
    if (value === null) return { type: 'null' };
    if (value instanceof Buffer) return { type: 'blob', base64: value.toString('base64') };
    if (typeof value === 'bigint') return { type: 'integer', value: String(value) };
    return { type: typeof value === 'number' ? 'float' : 'text', value };
  };
  const many = (value) => Array(70_000).fill(value);
  const tables = [
    { recipients: ['a1@example.org;b1@example.org', 'a2@example.org;b2@example.org'] },
    { 2025: [1n, 2n ** 63n - 1n, null], 2026: [1.125, 5, -Infinity] },
    { "'a'": ['x', '', null, ' ', 'Total'], "'b'": ['a,"b"\r\n', 'é😀', null, 'a\tb', null] },
    { code: ['250.0', '250.00'], zip: ['12345', ''], list: ['1,5', '2,5'], word: ['Inf', '−1'] },
    { 1: ['2', ''] },
    { literal: ["x'00'", '\\x01'], word: ['AP8=', 'AP8='] },
    { bytes: [Buffer.from([0, 255, 1]), Buffer.alloc(0), null], word: ['John', 'AP8=', null] },
    { late: [...many(null), '12'] },
  ];
  for (const { ending, make, note } of downloads.filter(({ ending }) => ending !== '.xlsx')) {
    const [command, blobFlags] = [...note.matchAll(/`(.*?)`/g)].map(([, text]) => text);
    for (const table of tables) {
      const names = Object.keys(table);
      const rows = table[names[0]].map((_, i) => names.map((name) => table[name][i]));
      const result = {
        cols: names.map((name) => ({ name })),
        rows: rows.map((r) => r.map(cellOf)),
      };
      writeFileSync(path, await (await make(result)).text());
      const needsTable = ending === '.json' && 'bytes' in table;
      await exec(
        `DROP TABLE IF EXISTS t; ${needsTable ? 'CREATE TABLE t(bytes BLOB, word TEXT)' : ''}`,
      );
      const line = `${command} ${needsTable ? blobFlags : ''}`;
      const words = execFileSync('sh', ['-c', `printf '%s\\n' ${line}`], { encoding: 'utf8' });
      const filled = { DATABASE: 'app', FILE: path, TABLE: 't' };
      const args = words
        .split('\n')
        .slice(1, -1)
        .map((word) => filled[word] ?? word);
      const { code, err } = await dqlited([...args, '-s', address]);
      t.equal(code, 0, code === 0 ? `${names} from ${ending}` : err);
      t.strictSame((await select("SELECT name FROM pragma_table_info('t')")).flat(), names);
      t.ok(isDeepStrictEqual(await select('SELECT * FROM t'), rows), 'the values are the same');
    }
  }
});
