import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { firstKeyword, mainKeyword } from '../../src/base/sql-kinds.ts';
import { mayContain } from '../../src/base/sql-lexer.ts';
import {
  isBlankFrom,
  parameterNamesIn,
  StatementSplitter,
  statementSpans,
} from '../../src/base/sql-statements.ts';
import { effectsOf } from '../../src/client/effects.ts';
import { numberSetting, testSeed } from '../support/settings.ts';

t.setTimeout(600_000);
const seeds = numberSetting('LEXER_SEEDS', { short: 500, full: 1000, nightly: 5000 });

/**
 * Runs the check that `question` names on each SQL text in native SQLite (see
 * native-statements.py), and returns the results.
 */
function native(question, texts) {
  const input = texts.map((text) => `${JSON.stringify([question, text])}\n`).join('');
  const script = join(import.meta.dirname, 'native-statements.py');
  const responses = execFileSync('python3', [script], { input, encoding: 'utf8', maxBuffer: 1e9 });
  return responses
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
}

function chooser(seed) {
  const random = seededRandom(testSeed - 1 + seed);
  const one = (choices) => choices[random.int(0, choices.length - 1)];
  const some = (max, make) => Array.from({ length: random.int(1, max) }, make);
  return { random, one, some };
}

const fragments = [
  ...'; ; ; ; END end CREATE TRIGGER temp TEMPORARY EXPLAIN CASE é ende a_very_long_name_that_is_no_keyword'.split(
    ' ',
  ),
  ...`' " \` [ ] -- /* */ * / - x' 1 1e 1234567890123456789012345 ( )`.split(' '),
  ...[
    'CREATE TRIGGER ',
    ';CREATE TRIGGER ',
    '; END;',
    '; ende;',
    ' ',
    ' ',
    ' ',
    '\n',
    '\r\n',
    '\t',
    '\f',
  ],
];

/** Generates a random sequence of SQL fragments, which need not be valid SQL. */
function soup(seed) {
  const { one, some } = chooser(seed);
  return some(40, () => one(fragments)).join('');
}

/**
 * Generates valid SQL statements whose literals and comments contain text, such as semicolons and
 * keywords, that a lexer could mistake for tokens.
 */
function program(seed) {
  const { one, some } = chooser(seed);
  const noise = (without) =>
    some(6, () => one(fragments))
      .join('')
      .replaceAll(without, '_');
  const gap = () =>
    one(
      [' ', ' ', '\n', ' \ufeff', () => ` /*${noise(/\//g)}*/`, () => ` --${noise(/\n/g)}\n`].map(
        (x) => (typeof x === 'string' ? x : x()),
      ),
    );
  const constant = () =>
    one([
      `'${noise(/'/g)}''; returning'`,
      "x'3b'",
      '1e-3',
      '.5',
      '0x1F',
      '1- -1',
      '4/2',
      "replace('delete', 'a', 'b')",
      'CASE 1 WHEN 1 THEN 2 END',
    ]);
  const value = () =>
    one([constant(), constant(), '?', '?7', ':a', '@é', '$a::b', "$a(;'--)", ':end']);
  const alias = () =>
    one([`"${noise(/"/g)}"""`, `[${noise(/]/g)}]`, `\`${noise(/`/g)}\``, 'updated_at', 'changes']);
  const common = () => [
    'WITH',
    one(['replace', 'a(b)']),
    'AS',
    '(',
    'SELECT',
    value(),
    ')',
    one(['', ', end AS MATERIALIZED (VALUES (1))']),
  ];
  const body = () => ['UPDATE t SET', 'end', '=', constant(), ';'];
  const statements = [
    () => ['SELECT', value(), 'AS', alias(), ',', value()],
    () => [...common(), 'SELECT', 'updated_at', 'AS', alias(), 'FROM t'],
    () => [...common(), 'DELETE FROM t WHERE', value(), one(['', 'RETURNING end'])],
    () => ['insert into t(end) values (', value(), ')', one(['', 'returning *'])],
    () => [
      'CREATE',
      one(['', 'TEMP']),
      'TRIGGER r AFTER INSERT ON t BEGIN',
      ...some(3, body).flat(),
      'END',
    ],
  ];
  return some(5, () =>
    [...one(statements)(), one([';', ';', '; ;'])].map((part) => gap() + part).join(''),
  ).join('');
}

function spansInChunks(text, random) {
  const splitter = new StatementSplitter();
  const spans = [];
  for (let at = 0; at < text.length; ) {
    const end = at + random.int(0, 30) ** random.int(0, 1) + random.int(-1, 0);
    spans.push(...splitter.push(text.slice(at, Math.max(at, end))));
    at = Math.max(at, end);
  }
  return [...spans, ...splitter.end()];
}

/**
 * Compares the results of `ours` and `theirs` for each text, and reports the first seed on which
 * they differ.
 */
function agree(t, texts, ours, theirs) {
  for (const [seed, text] of texts.entries()) {
    const [found, wanted] = [ours(text, seed), theirs(text, seed)];
    if (JSON.stringify(found) === JSON.stringify(wanted)) continue;
    return t.strictSame(found, wanted, `seed ${seed}: ${JSON.stringify(text)}`);
  }
  return t.equal(texts.length % seeds, 0, `${texts.length} texts`);
}

const soups = Array.from({ length: seeds }, (_, seed) => soup(seed));
const programs = Array.from({ length: seeds }, (_, seed) => program(seed));

t.test('any text is cut where sqlite3_complete cuts it', async (t) => {
  const ends = native('complete', soups);
  agree(
    t,
    soups,
    (text) => Array.from(new StatementSplitter().push(Buffer.from(text)), ({ end }) => end),
    // A lone semicolon is not a statement.
    (text, seed) =>
      ends[seed].filter(
        (end, i) => !isBlankFrom(Buffer.from(text).subarray(0, end), ends[seed][i - 1] ?? 0),
      ),
  );
});

t.test(
  'statements end, write, return rows and have parameters as the compiler of SQLite says',
  async (t) => {
    const compiled = native('prepare', programs);
    const described = (text) => {
      const bytes = Buffer.from(text);
      return Array.from(statementSpans(bytes), ({ start, end }) => {
        const sql = bytes.subarray(start, end);
        const { onlyReads, returns } = effectsOf(sql);
        return {
          end,
          onlyReads,
          hasRows: returns !== 'none',
          parameters: parameterNamesIn(String(sql)),
        };
      });
    };
    agree(t, programs, described, (_, seed) => compiled[seed]);
  },
);

t.test('chunks of any size give the same statements and lines as the whole text', async (t) => {
  for (const as of [(text) => text, (text) => Buffer.from(text)]) {
    const lineAt = (text, start) => String(text.slice(0, start)).split('\n').length;
    agree(
      t,
      [...soups, ...programs],
      (text, seed) => spansInChunks(as(text), seededRandom(seed)),
      (text) =>
        Array.from(statementSpans(as(text)), ({ start, end }) => ({
          start,
          end,
          line: lineAt(as(text), start),
        })),
    );
  }
});

t.test('no unit of a text is read more than a few times', async (t) => {
  const size = 5000;
  for (const piece of [
    '-- ----\n',
    '/* / */',
    '/*',
    "'",
    "''",
    '[',
    'a',
    '1e+',
    '$a(',
    ';',
    ' ',
    'WITH a AS (',
    'SELECT 1;',
  ]) {
    let reads = 0;
    const counted = (bytes) =>
      new Proxy(bytes, {
        get(target, key) {
          if (key !== 'indexOf') {
            reads += Number(key !== 'length');
            return target[key];
          }
          return (code, from) => {
            const at = target.indexOf(code, from);
            reads += (at < 0 ? target.length : at) - from;
            return at;
          };
        },
      });
    const text = counted(Buffer.alloc(size, piece));
    Array.from(statementSpans(text));
    firstKeyword(text);
    mainKeyword(text);
    t.ok(reads < 30 * size, `${JSON.stringify(piece)}: ${reads} reads`);
  }
});

t.test('a word is ruled out exactly if a search that ignores case misses it', async (t) => {
  const random = seededRandom(testSeed);
  const pieces = ['FROM', 'from', 'fR', 'Om', 'f', 'FRO', 'm', ' ', "'", 'é', '12345'];
  const wrong = Array.from({ length: seeds }, () =>
    Array.from({ length: random.int(0, 6) }, () => pieces[random.int(0, pieces.length - 1)]).join(
      '',
    ),
  ).filter((sql) =>
    [sql, Buffer.from(sql)].some((text) => mayContain(text, 'FROM') !== /from/i.test(sql)),
  );
  t.same(wrong, []);
});
