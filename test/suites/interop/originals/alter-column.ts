import { isListed, unlessListed } from './differences.ts';
import { anyValues, type Family, type Script, shown } from './script.ts';

/** Declared types, grouped by affinity. */
const types = [
  ['', 'BLOB'],
  ['TEXT', 'VARCHAR(10)'],
  ['INTEGER', 'BIGINT'],
  ['REAL', 'DOUBLE PRECISION'],
  ['NUMERIC', 'DECIMAL(5)', ...unlessListed('Commas in the old definition', 'DECIMAL(5, 2)')],
];

/** Constraints, each with the condition for the rows that violate it. `@` is the column. */
const constraints: readonly (readonly [string, string])[] = [
  ['NOT NULL', '@ IS NULL'],
  ['NOT NULL ON CONFLICT IGNORE', '@ IS NULL'],
  ["CHECK (typeof(@) <> 'blob')", "typeof(@) = 'blob'"],
  ["CONSTRAINT short CHECK (length(@) < 3 OR @ = 'ab')", 'length(@) >= 3'],
  ['REFERENCES parent (id) ON DELETE CASCADE', '@ IS NOT NULL'],
  ['REFERENCES parent ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED', '@ IS NOT NULL'],
  ...['7', "'x;y'", '-1.5', "x'00'", '(1 + 2)', 'NULL'].map(
    (value) => [`DEFAULT ${value}`, '0'] as const,
  ),
  ['COLLATE NOCASE', '0'],
  ['COLLATE RTRIM', '0'],
  ...unlessListed('Keys and generated columns', ['AS (1)', '0'] as const),
];

/**
 * libSQL only replaces the definition, whereas the server also rewrites the rows. The scripts therefore
 * delete the rows that would not fit, and rebuild the indexes.
 */
function useAlterColumn(script: Script): void {
  const table = script.pick(['t', '"a table"', '[order]']);
  const name = table.replace(/["[\]]/g, '');
  const columns = ['a', script.pick(['b', '"b c"', '`to`'])];
  const affinities = columns.map(() => script.pick(types));
  const [key, options] = script.pick([
    ['INTEGER PRIMARY KEY', ''],
    ['INTEGER PRIMARY KEY AUTOINCREMENT', ''],
    ['INT PRIMARY KEY', 'WITHOUT ROWID'],
    ['UNIQUE', ''],
  ]);
  const values = [...anyValues, "'ABC'", "'abc '"];
  let count = 0;
  const row = (): string => `(${3 * ++count}, ${script.pick(values)}, ${script.pick(values)})`;
  const fill = (): string =>
    `INSERT INTO ${table} (id, ${columns.join()}) VALUES ${script.several(1, 3, row).join()}`;
  const definitions = columns.map(
    (column, i) =>
      `${column} ${affinities[i]?.[0]} ${script.maybe('DEFAULT 5', 3)}${script.pick(['', ' /* a */', ...unlessListed('Commas in the old definition', ' /* a, b */')])}`,
  );
  const temporary = script.pick(['', ...unlessListed('Temporary tables', 'TEMP')]);
  script.add(
    'CREATE TABLE parent (id INTEGER PRIMARY KEY)',
    'INSERT INTO parent VALUES (0), (1), (12)',
    'CREATE TABLE log (entry)',
    `CREATE ${temporary} TABLE ${table} (id ${key}, ${definitions.join()}${script.maybe(', g AS (typeof(a)) STORED', 3)}${script.maybe(', CHECK (id > 0)', 3)}) ${options}`,
    `CREATE TABLE child (id REFERENCES ${table} (id) ON DELETE CASCADE)`,
    `CREATE INDEX i ON ${table} (${script.pick(['a', `${columns[1]} DESC, a`, 'lower(a)'])}) ${script.maybe('WHERE a IS NOT NULL')}`,
    `CREATE VIEW v AS SELECT id, a FROM ${table}`,
    ...['INSERT', 'DELETE'].map(
      (event) =>
        `CREATE ${script.maybe('TEMP', 4)} TRIGGER on_${event} AFTER ${event} ON ${table} BEGIN INSERT INTO log VALUES ('${event}'); END`,
    ),
    fill(),
    `INSERT INTO child SELECT id FROM ${table}`,
  );
  const alter = (): void => {
    const at = script.int(0, 1);
    const column = columns[at] ?? '';
    const chosen = script.several(0, 2, () => script.pick(constraints));
    const affinity = script.pick([affinities[at] ?? [], affinities[at] ?? [], script.pick(types)]);
    const misfits = [
      ...(isListed('Rows that do not fit') ? chosen.map(([, violates]) => violates) : []),
      ...(affinity !== affinities[at] && isListed('Stored values') ? ['1'] : []),
    ];
    const definition = [column, script.pick(affinity), ...chosen.map(([text]) => text)].join(' ');
    const isUndone = script.int(0, 5) === 0;
    if (!isUndone) affinities[at] = affinity;
    script.add(
      ...(isUndone ? ['BEGIN'] : []),
      `DELETE FROM ${table} WHERE ${['0', ...misfits].join(' OR ')}`.replaceAll('@', column),
      `ALTER TABLE ${script.maybe('main.', 4)}${table} ALTER COLUMN ${column} TO ${definition}`.replaceAll(
        '@',
        column,
      ),
      'REINDEX i',
      ...(isUndone ? ['ROLLBACK'] : []),
    );
  };
  const uses = [
    alter,
    alter,
    alter,
    () => script.add(fill()),
    () => script.add(fill()),
    () => script.add(`INSERT INTO ${table} (id) VALUES (${3 * ++count})`),
    () => script.add(`DELETE FROM parent WHERE id = ${script.pick([0, 1, 12])}`),
    () => script.add(`SELECT ${shown(options ? 'id' : 'rowid', 'id', ...columns)} FROM ${table}`),
    () =>
      script.add(
        `SELECT id FROM v WHERE a ${script.pick(['=', '<', '>='])} ${script.pick(values)}`,
      ),
    () =>
      script.add(
        `SELECT ${shown('name', 'type', '"notnull"', 'dflt_value', 'pk', 'hidden')} FROM pragma_table_xinfo('${name}')`,
      ),
    () =>
      script.add(
        `SELECT ${shown('"table"', '"from"', '"to"', 'on_delete')} FROM pragma_foreign_key_list('${name}')`,
      ),
    () =>
      script.add(`SELECT ${shown('(SELECT count(*) FROM log)', '(SELECT count(*) FROM child)')}`),
    () => script.add('SELECT seq FROM sqlite_sequence', 'PRAGMA integrity_check'),
    () =>
      script.add(
        script.pick([
          `ALTER TABLE ${table} ALTER COLUMN none TO none TEXT`,
          `ALTER TABLE ${table} ALTER COLUMN a TO z TEXT`,
          `ALTER TABLE ${table} ALTER COLUMN a TO a NOT`,
          'ALTER TABLE v ALTER COLUMN a TO a TEXT',
          'ALTER TABLE none ALTER COLUMN a TO a TEXT',
        ]),
      ),
  ];
  for (let round = 0; round < 24; round++) script.pick(uses)();
}

export const alterColumnFamilies: Record<string, Family> = {
  'ALTER COLUMN': { original: 'libSQL', write: useAlterColumn },
};
