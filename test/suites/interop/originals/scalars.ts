import { isListed, unlessListed } from './differences.ts';
import { anyValues, type Family, type Script, shown } from './script.ts';

/** Generates the calls of a deterministic function. */
interface Scalar {
  /** Returns a value for the argument that tables hold. */
  value(script: Script): string;
  /** Returns a call, given that argument. */
  call(script: Script, argument: string): string;
}

/** Calls a function in every place in which SQL allows one. */
function useScalar(script: Script, { call, value }: Scalar): void {
  const rows = (first: number): string =>
    script.several(2, 5, (i) => `(${first + i}, ${value(script)})`).join();
  const create = (name: string, more = ''): string =>
    `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, x ${script.pick(['', '', 'TEXT', 'BLOB', 'COLLATE NOCASE'])}${more}) ${script.maybe('WITHOUT ROWID')}`;
  script.add(create('t'), `INSERT INTO t VALUES ${rows(1)}`);
  for (let round = 0; round < 16; round++) {
    const template = call(script, '@');
    const of = (argument: string): string => template.replaceAll('@', () => argument);
    const name = script.name();
    const fill = `INSERT INTO ${name} (id, x) VALUES ${rows(1)}`;
    const [left, right] = script.pick([
      ['t a', 't b'],
      ['t b', 't a'],
    ]);
    const direct = () => script.add(`SELECT ${shown(of(value(script)))}`);
    script.pick([
      direct,
      direct,
      direct,
      () => script.query(`SELECT ${shown('id', of('x'))} AS r FROM t`),
      () =>
        script.query(
          `SELECT ${shown('a.id', 'b.id')} AS r FROM ${left} ${script.pick(['', 'CROSS', 'LEFT'])} JOIN ${right} ON ${of('a.x')} = ${of('b.x')}`,
        ),
      () =>
        script.query(
          `SELECT ${shown('id', `(SELECT count(*) FROM t b WHERE ${of('b.x')} IS ${of('t.x')})`)} AS r FROM t`,
        ),
      () => script.add(`SELECT ${shown('count(*)', 'min(id)')} FROM t GROUP BY ${of('x')}`),
      () =>
        script.add(
          `INSERT INTO t VALUES ${rows(10 * round + 10)} RETURNING ${shown(of('x'))}`,
          'DELETE FROM t WHERE id > 9',
        ),
      () =>
        script.add(
          create(name, `, y AS (${of('x')}) ${script.pick(['STORED', 'VIRTUAL'])}`),
          fill,
          `SELECT ${shown('id', 'y')} FROM ${name}`,
        ),
      () => script.add(create(name, `, CHECK (${of('x')} IS NOT ${of(value(script))})`), fill),
      () =>
        script.add(
          create(name, `, y DEFAULT (${of(value(script))})`),
          fill,
          `SELECT ${shown('y')} FROM ${name}`,
        ),
      () => {
        const condition = `${of('x')} IS NOT NULL`;
        script.add(
          create(name),
          `CREATE INDEX ${name}_i ON ${name} (${of('x')}) ${script.maybe(`WHERE ${condition}`)}`,
          fill,
          `UPDATE ${name} SET x = ${value(script)} WHERE id = 1`,
          `SELECT ${shown('id', of('x'))} FROM ${name} INDEXED BY ${name}_i WHERE ${condition}`,
          `PRAGMA integrity_check(${name})`,
        );
      },
    ])();
  }
}

function text(characters: readonly string[]): string {
  return `char(${[...characters.join('')].map((one) => one.codePointAt(0)).join()})`;
}

function textOrAny(script: Script, characters: readonly string[]): string {
  if (script.int(0, 4) === 0) return script.pick(anyValues);
  return text(script.several(0, 6, () => script.pick(characters)));
}

const soundex: Scalar = {
  value: (script) => textOrAny(script, [...'abcdhlmprstwyABHRZ üÉ1-\0']),
  call: (_, argument) => `soundex(${argument})`,
};

const sha256: Scalar = {
  value: (script) =>
    script.int(0, 3) === 0
      ? `CAST(printf('%.*c', ${script.pick([55, 56, 64, 65_536, 65_537])}, 'x') AS BLOB)`
      : textOrAny(script, [...'abé😀\0\n']),
  call: (_, argument) => `sha256(${argument})`,
};

const regexpCharacters = [
  ...'aaabbAé😀1_ -.]\t',
  ...unlessListed('Newlines in REGEXP', '\n'),
  ...unlessListed('Vertical tabs in REGEXP', '\v'),
  ...unlessListed('NUL in REGEXP', '\0'),
];
const atoms = [
  ...String.raw`a a a b b A é 😀 1 - . . \. \w \W \d \D \s \S \t \x61 \u00e9 \] ] } [ab] [^a] [a-é] []a] [^]a] [\]\t] [.*] [\u0061-\x62]`.split(
    ' ',
  ),
  ...unlessListed('Malformed patterns', '[b-a]'),
];
const repeats = [
  '*',
  '+',
  '?',
  '{2}',
  '{1,2}',
  '{0,2}',
  '{,2}',
  ...unlessListed('More syntax', '{1,}'),
];

function sequence(script: Script, depth: number): string {
  const term = (): string => {
    if (script.int(0, 11) === 0) return '\\b';
    const isGroup = depth > 0 && script.int(0, 3) === 0;
    const atom = isGroup
      ? `(${script.several(1, 3, () => sequence(script, depth - 1)).join('|')})`
      : script.pick(atoms);
    const again = script.pick(['', ...unlessListed('Repeated repetition', '*', '+', '?')]);
    return atom + script.maybe(script.pick(repeats) + script.maybe(again, 6), 3);
  };
  return script.several(1, 3, term).join('');
}

const regexp: Scalar = {
  value: (script) =>
    script.pick([
      ...script.several(9, 9, () => textOrAny(script, regexpCharacters)),
      ...unlessListed('Invalid UTF-8 in REGEXP', "x'e282'"),
    ]),
  call(script, argument) {
    const start = script.maybe('^');
    const branches = start && isListed('Anchored alternatives') ? 1 : script.int(1, 2);
    const body = script.several(branches, branches, () => sequence(script, 2)).join('|');
    const pattern =
      script.maybe(script.pick(anyValues), 12) || `'${start}${body}${script.maybe('$')}'`;
    return script.pick([
      `(${argument} REGEXP ${pattern})`,
      `(${argument} NOT REGEXP ${pattern})`,
      `regexp(${pattern}, ${argument})`,
    ]);
  },
};

const floats = [
  ...'0 1 -1 2 3 -4 0.5 .25 +1.5 2. -0 1e1 25E-2'.split(' '),
  ...'0.1 0.333333 100000 0.0001'.split(' '),
  ...unlessListed('Exponents of vector_extract', '1e6', '-1.5e10', '1e-5', '1e-7'),
  ...unlessListed('Digits of vector_extract', '0.12345678'),
];

function vectorValue(script: Script, elements: readonly string[]): string {
  const list = (length: number): string =>
    script.several(length, length, () => script.maybe(' ', 6) + script.pick(elements)).join();
  const valid = `'${script.maybe(' ', 6)}[${list(5)}]${script.maybe(' ', 6)}'`;
  if (script.int(0, 15) > 0) return script.pick([valid, `vector32(${valid})`]);
  return script.pick([
    ...[`'[${list(script.int(0, 9))}]'`, `${valid} || char(0, 120)`, `${valid} || char(10)`],
    ...[
      "'[1 2,- 3,4,5,6]'",
      "'[1,]'",
      "'[,]'",
      "'[1'",
      "'1]'",
      "'[1]x'",
      "'[0x1]'",
      "'[1e]'",
      "'[[1]]'",
      "'[NaN]'",
      "'[ ]'",
    ],
    ...["x'0000803f'", "x'0000803f01'", "x'000001'", "x'00'", 'zeroblob(20)'],
    ...unlessListed('Blobs with a partial float', "x'0000'"),
    ...anyValues.filter((one) => one !== 'NULL'),
    ...unlessListed('NULL as a vector', 'NULL'),
    ...unlessListed('Other vector types', "x'000000000000f03f02'"),
  ]);
}

const conversions: Scalar = {
  value: (script) =>
    vectorValue(script, [
      ...floats,
      ...unlessListed('Exponents of vector_extract', '1e39', '-1e39'),
      '1e-50',
    ]),
  call: (script, argument) =>
    script.pick([
      `vector(${argument})`,
      `VECTOR32(${argument})`,
      `vector_extract(${argument})`,
      `vector_extract(vector(${argument}))`,
      ...unlessListed('libsql_vector_idx as a function', `libsql_vector_idx(${argument})`),
    ]),
};

/** Sums of these floats are exact in any order, and so is the product of two norms. */
const exactFloats = floats.slice(0, 13).filter((text) => Number(text) < 10);

const distances: Scalar = {
  value: (script) =>
    vectorValue(script, [...exactFloats, ...unlessListed('Rounding of distances', '0.1')]),
  call(script, argument) {
    const other = distances.value(script);
    const pair = script.pick([
      [argument, other],
      [other, argument],
      [argument, argument],
    ]);
    return `vector_distance_${script.pick(['cos', 'l2'])}(${pair.join()})`;
  },
};

export const scalarFamilies: Record<string, Family> = {
  soundex: { original: 'SQLite', write: (script) => useScalar(script, soundex) },
  regexp: { original: 'SQLite', write: (script) => useScalar(script, regexp) },
  sha256: { original: 'sqlean', write: (script) => useScalar(script, sha256) },
  'vector vector32 vector_extract': {
    original: 'libSQL',
    write: (script) => useScalar(script, conversions),
  },
  'vector_distance_cos vector_distance_l2': {
    original: 'libSQL',
    write: (script) => useScalar(script, distances),
  },
  stddev: {
    original: 'sqlean',
    tolerance: isListed('Rounding of stddev') ? 1e-9 : 0,
    write: useDeviation,
  },
  'uuid4 uuid7': { original: 'sqlean', write: useUuids },
};

function useDeviation(script: Script): void {
  const values = anyValues.filter((one) => one !== '9007199254740993');
  const rows = script.several(0, 12, (i) => `(${i}, ${script.int(0, 2)}, ${script.pick(values)})`);
  script.add(
    `CREATE TABLE t (id INTEGER PRIMARY KEY, g, x ${script.pick(['', 'TEXT', 'REAL', 'INT'])}) ${script.maybe('WITHOUT ROWID')}`,
    `INSERT INTO t VALUES ${['(99, 3, NULL)', ...rows].join()}`,
  );
  for (let round = 0; round < 16; round++) {
    const argument = script.pick(['x', 'x', 'DISTINCT x', 'id', 'x * g', script.pick(values)]);
    const call = `stddev(${argument}) ${script.maybe(`FILTER (WHERE id > ${script.int(0, 9)})`, 3)}`;
    const [before, after] = [script.int(0, 3), script.int(0, 3)];
    const frame = `PARTITION BY g ORDER BY id RANGE BETWEEN ${before} PRECEDING AND ${after} FOLLOWING`;
    const inFrame = `SELECT stddev(x) FROM t b WHERE b.g = t.g AND b.id BETWEEN t.id - ${before} AND t.id + ${after}`;
    const equivalent = `SELECT ${shown('id', `(${inFrame})`)} FROM t`;
    script.pick([
      () => script.query(`SELECT ${shown(call)} AS r FROM t WHERE id < ${script.int(0, 12)}`),
      () => script.query(`SELECT ${shown('g', call)} AS r FROM t GROUP BY g`),
      () =>
        script.query(
          `SELECT ${shown('id', `(SELECT ${call} FROM t WHERE g = a.g)`)} AS r FROM t a`,
        ),
      () =>
        script.query(
          `SELECT ${shown('stddev(a.x)', 'stddev(b.x)')} AS r FROM t a LEFT JOIN t b ON a.id = b.g`,
        ),
      () =>
        script.add({
          sql: `SELECT ${shown('id', `stddev(x) OVER (${frame})`)} FROM t`,
          ...(isListed('stddev as a window function') && { equivalent }),
        }),
    ])();
  }
}

/** UUIDs are random, so only their form and their uniqueness can be compared. */
function useUuids(script: Script): void {
  const hex = (length: number): string => '[0-9a-f]'.repeat(length);
  const form = (x: string): string =>
    shown(
      `typeof(${x})`,
      `substr(${x}, 15, 1)`,
      `${x} GLOB '${hex(8)}-${hex(4)}-${hex(4)}-[89ab]${hex(3)}-${hex(12)}'`,
    );
  script.add(
    'CREATE TABLE t (x)',
    `INSERT INTO t VALUES ${script.several(1, 9, (i) => `(${i})`).join()}`,
  );
  for (let round = 0; round < 6; round++) {
    const call = script.pick(['uuid4()', 'uuid7()']);
    const name = script.name();
    script.pick([
      () => script.query(`SELECT ${form(call)} AS r FROM t`),
      () => script.query(`SELECT count(DISTINCT ${call}) AS r FROM t a, t b`),
      () => script.query(`SELECT count(DISTINCT (SELECT ${call} WHERE x = x)) AS r FROM t`),
      () =>
        script.add(
          `CREATE TABLE ${name} (id PRIMARY KEY DEFAULT (${call}), x) ${script.maybe('WITHOUT ROWID')}`,
          `INSERT INTO ${name} (x) SELECT x FROM t RETURNING ${form('id')}`,
        ),
      () =>
        script.add(
          `CREATE INDEX ${name} ON t (${call})`,
          `CREATE TABLE ${name}_t (x, y AS (${call}))`,
        ),
    ])();
  }
}
