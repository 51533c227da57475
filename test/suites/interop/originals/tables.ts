import { pragmaTraits } from '../../../../src/base/sql-pragmas.ts';
import { isListed, unlessListed } from './differences.ts';
import { anyValues, type Family, type Script, shown } from './script.ts';

const joins = [',', 'JOIN', 'CROSS JOIN', 'LEFT JOIN'];

/** Joins two sources in either order, with the condition in ON or WHERE. */
export function joined(script: Script, one: string, other: string, condition: string): string {
  const [left, right] = script.pick([
    [one, other],
    [other, one],
  ]);
  const join = script.pick(joins);
  return `${left} ${join} ${right} ${join === ',' ? 'WHERE' : 'ON'} ${condition}`;
}

/**
 * SQLite's generate_series has changed since libSQL forked it. `isRecent` selects the uses that only
 * SQLite has, and otherwise those in which the server follows libSQL.
 */
function useSeries(script: Script, isRecent: boolean): void {
  const small = (): string => String(script.int(-6, 9));
  const odd = anyValues.filter((one) => one.length < 10);
  const argument = (): string => script.maybe(script.pick(odd), 5) || small();
  const texts = ["'3'", "'abc'", "x'33'"];
  const bounds = isRecent ? unlessListed('Text bounds of generate_series', ...texts) : texts;
  const bound = (): string =>
    script.maybe(script.pick(['NULL', '2.5', '3.0', '-0.5', '9e999', ...bounds]), 4) || small();
  const rowids = isRecent ? unlessListed('rowid of generate_series', 's.rowid') : ['s.rowid'];
  const columns = (): string =>
    shown(
      'value',
      ...script.several(0, 2, () => script.pick(['start', 'stop', 'step', ...rowids])),
    );
  const step = (): string => (isRecent ? argument() : String(script.int(1, 3)));
  const series = (start = argument(), stop = argument()): string =>
    `generate_series(${start}, ${stop}${script.maybe(`, ${step()}`)}) s`;
  const condition = (): string =>
    script.pick([
      `value ${script.pick(['<', '<=', '=', '>=', '>', '!=', 'IS'])} ${bound()}`,
      `value BETWEEN ${bound()} AND ${bound()}`,
      `value IN (${bound()}, ${bound()})`,
      'value % 2',
    ]);
  script.add(
    `CREATE TABLE t (id INTEGER PRIMARY KEY, n) ${script.maybe('WITHOUT ROWID')}`,
    `INSERT INTO t VALUES ${script.several(1, 4, (i) => `(${i}, ${argument()})`).join()}`,
  );
  const select = (from: string, more = ''): void =>
    script.query(`SELECT ${more}${columns()} AS r FROM ${from}`);
  const withId = `${shown('id')} || ' ' || `;
  const uses = [
    () =>
      script.ordered(
        `SELECT ${columns()} FROM ${series()} ${script.maybe(`LIMIT ${script.int(0, 4)} OFFSET ${script.int(0, 3)}`)}`,
      ),
    () =>
      script.ordered(
        `SELECT value FROM ${series()} ORDER BY value ${script.maybe('DESC')} LIMIT 5`,
      ),
    () => script.ordered(`SELECT ${columns()} FROM generate_series(${argument()}) s LIMIT 3`),
    () =>
      select(
        `${series()} WHERE ${condition()} ${script.maybe(`${script.pick(['AND', isRecent ? 'OR' : 'AND'])} ${condition()}`)}`,
      ),
    () => select(`generate_series s WHERE start = ${argument()} AND stop IN (${small()}, 10)`),
    () =>
      select(joined(script, 't', series(), `value ${script.pick(['=', '<', '>='])} id`), withId),
    () =>
      select(
        `t ${script.pick(joins)} ${series(script.pick(['id', 'n']), script.pick(['n', small()]))}`,
        withId,
      ),
    () => select(`${series('id', 'n')}, t`, withId),
    () =>
      script.query(
        `SELECT ${shown('id', `(SELECT sum(value) FROM ${series('id', 'n')})`)} AS r FROM t`,
      ),
    () =>
      script.query(
        `SELECT id AS r FROM t WHERE id ${script.maybe('NOT')} IN (SELECT value FROM ${series()})`,
      ),
    () =>
      script.query(
        `SELECT ${shown('a.value', 's.value')} AS r FROM generate_series(1, 3) a, ${series('a.value')}`,
      ),
  ];
  const far = (): string =>
    script.pick(['4294967294', '9223372036854775805', '-9223372036854775807', small()]);
  const recentUses = [
    () =>
      select(
        `generate_series s WHERE value ${script.pick(['>', '>='])} ${small()} AND value < ${small()}`,
      ),
    () => select(`generate_series s WHERE value ${script.pick(['=', 'IS'])} ${far()}`),
    () =>
      script.ordered(
        `SELECT value FROM generate_series(${small()}, 1e15, ${script.int(1, 9)}) ORDER BY value ${script.maybe('DESC')} LIMIT 2`,
      ),
    () =>
      select(
        `generate_series${isListed('generate_series with only IN') ? '(-9, 5e9)' : ''} s WHERE value IN (${far()}, ${small()})`,
      ),
    () =>
      select(
        `generate_series s WHERE value >= ${small()} AND ${script.pick(['stop = 9', 'stop = 9 AND step = 2'])}`,
      ),
    () =>
      script.add(
        `SELECT ${columns()} FROM generate_series s WHERE value ${script.pick(['>', '>=', '<'])} ${far()} LIMIT 3`,
      ),
    () =>
      select(
        `generate_series(4294967293${script.maybe(', 4294967299')}) s WHERE value <= 4294967297`,
      ),
    () =>
      select(`generate_series(${far()}, ${far()}, ${script.pick(['', '-'])}9223372036854775807) s`),
  ];
  for (let round = 0; round < 24; round++)
    script.pick(isRecent ? [...uses, ...recentUses] : uses)();
}

/** Values to which a connection can set the emulated pragmas, with the same result in SQLite. */
const pragmaValues = {
  busy_timeout: ['0', '250', '-1'],
  cache_size: ['100', '-500', '0'],
  encoding: ["'UTF-8'"],
  page_size: ['4096'],
  read_uncommitted: ['on', '0'],
  synchronous: ['0', 'normal', 'FULL', '3'],
  temp_store: ['0', 'memory', '1'],
};

function usePragmas(script: Script): void {
  script.add('CREATE TABLE t (name)', "INSERT INTO t VALUES ('main'), ('MAIN'), (NULL)");
  for (let round = 0; round < 10; round++) {
    const [name, values] = script.pick(Object.entries(pragmaValues));
    const column = name === 'busy_timeout' ? 'timeout' : name;
    const hasSchema = Boolean(pragmaTraits(name).perDatabase);
    const columns = shown(column, 'p.rowid', ...(hasSchema ? ['schema'] : []));
    const schema = script.pick(["'main'", "'Main'", 'NULL', "'none'", '1', "x'6d61696e'"]);
    script.add(`PRAGMA ${name} = ${script.pick(values)}`);
    script.add(
      script.pick([
        `SELECT ${columns} FROM pragma_${name} p`,
        `SELECT ${columns} FROM pragma_${name}(${schema}) p`,
        `SELECT ${columns} FROM pragma_${name} p WHERE schema = ${schema}`,
        `SELECT ${columns} FROM t, pragma_${name}(t.name) p`,
        `SELECT ${columns} FROM ${joined(script, 't', `pragma_${name} p`, 'p.rowid = t.rowid')}`,
        `SELECT (SELECT ${columns} FROM pragma_${name}(t.name) p) FROM t`,
        `SELECT ${shown('name', 'hidden')} FROM pragma_table_xinfo('pragma_${name}')`,
      ]),
    );
  }
}

export const tableFamilies: Record<string, Family> = {
  generate_series: { original: 'SQLite', write: (script) => useSeries(script, true) },
  'generate_series in libSQL': { original: 'libSQL', write: (script) => useSeries(script, false) },
  'pragma functions': { original: 'SQLite', write: usePragmas },
};
