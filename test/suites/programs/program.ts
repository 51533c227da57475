import { seededRandom } from '../../../src/base/random.ts';

/** A schema with rows, and the scripts that a client then runs, one after another. */
export interface Program {
  /** Runs with foreign keys off. */
  readonly setup: readonly string[];
  readonly scripts: readonly (readonly string[])[];
}

/** Each table's parent. `tags` has none, but looks like a copy of `users`. */
const parents = {
  users: undefined,
  posts: 'users',
  likes: 'posts',
  notes: 'users',
  tags: undefined,
};
const actions = [
  'CASCADE',
  'CASCADE',
  'CASCADE',
  'SET NULL',
  'SET DEFAULT',
  'RESTRICT',
  'NO ACTION',
];

/** Every table has these columns. `up` refers to the table's parent, and `side` to any table. */
export const columns = 'id, name, up, side';

/** Returns the program of a seed. */
export function programOf(seed: number): Program {
  return new Generator(seed).program();
}

/** Formats a program for a failure report. */
export function textOf({ scripts, setup }: Program): string {
  const lines = (statements) => statements.map((sql) => `${sql};\n`).join('');
  return [`-- setup\n${lines(setup)}`, ...scripts.map((one) => `-- script\n${lines(one)}`)].join(
    '',
  );
}

class Generator {
  readonly #random;
  readonly #tables: string[];
  /** The column definitions of each table. */
  readonly #definitions = new Map<string, string>();
  /** The first rows of each table, as a VALUES list. */
  readonly #rows = new Map<string, string>();
  #viewed: string | undefined;
  /** The statements that the current script runs before its transaction. */
  #prelude: string[] = [];
  /** Makes names and ids unique. */
  #next = 10;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    const others = ['likes', 'notes', 'tags'].filter((name) =>
      this.#chance(name === 'likes' ? 50 : 25),
    );
    this.#tables = ['users', 'posts', ...others];
  }

  program(): Program {
    const setup = [...this.#tables.flatMap((table) => this.#table(table)), ...this.#extras()];
    const scripts = Array.from({ length: this.#pick([1, 1, 1, 2]) }, () => this.#script());
    return { setup, scripts };
  }

  #table(table: string): string[] {
    const parent = parents[table];
    const side = this.#chance(20) ? this.#pick([table, table, 'users']) : undefined;
    const definition = `(id INTEGER PRIMARY KEY, name TEXT NOT NULL, up${this.#key(parent)}, side${this.#key(side)})`;
    const reference = (to) =>
      to === undefined || this.#chance(15) ? 'NULL' : this.#random.int(1, 3);
    const rows = [1, 2, 3].map(
      (id) => `(${id}, '${table} ${id}', ${reference(parent)}, ${reference(side)})`,
    );
    if (parent !== undefined && this.#chance(4)) rows.push("(4, 'an orphan', 9, NULL)");
    this.#definitions.set(table, definition);
    this.#rows.set(table, rows.join(', '));
    return [
      `CREATE TABLE ${table} ${definition}`,
      `INSERT INTO ${table} VALUES ${rows.join(', ')}`,
    ];
  }

  #key(parent: string | undefined): string {
    if (parent === undefined) return '';
    const action = this.#pick(actions);
    const fallback = action === 'SET DEFAULT' && this.#chance(60) ? ' DEFAULT 1' : '';
    const column = this.#chance(50) ? ' (id)' : '';
    const onUpdate = this.#chance(20) ? ` ON UPDATE ${this.#pick(actions)}` : '';
    const deferred = this.#chance(20) ? ' DEFERRABLE INITIALLY DEFERRED' : '';
    return `${fallback} REFERENCES ${parent}${column} ON DELETE ${action}${onUpdate}${deferred}`;
  }

  #extras(): string[] {
    const extras: string[] = [];
    const child = this.#pick(this.#tables.slice(1));
    const trigger = (event, body) =>
      `CREATE TRIGGER on_${event} AFTER ${event} ON ${child} BEGIN ${body}; END`;
    const kind = this.#random.int(1, 100);
    if (kind <= 15) {
      extras.push(
        `CREATE TABLE log (${columns})`,
        trigger('delete', "INSERT INTO log VALUES (old.id, 'deleted', NULL, NULL)"),
        trigger('insert', "INSERT INTO log VALUES (new.id, 'inserted', NULL, NULL)"),
      );
    } else if (kind <= 21) {
      extras.push(
        `CREATE VIRTUAL TABLE search USING fts5(${columns})`,
        `INSERT INTO search (rowid, name) SELECT id, name FROM ${child}`,
        // Older releases of SQLite fail a DROP TABLE whose actions write to an FTS5 table.
        trigger('insert', 'REPLACE INTO search (rowid, name) VALUES (new.id, new.name)'),
      );
    }
    if (this.#chance(15)) {
      this.#viewed = this.#pick(this.#tables);
      extras.push(`CREATE VIEW shown AS SELECT * FROM ${this.#viewed}`);
    }
    return extras;
  }

  #script(): string[] {
    const script: string[] = [];
    // The query keeps the server from remembering the pragma for later scripts.
    if (this.#chance(15))
      script.push(`PRAGMA foreign_keys = ${this.#pick(['ON', 'ON', 'OFF'])}`, 'SELECT 1');
    const preludeAt = script.length;
    this.#prelude = [];
    const begin = this.#pick([
      'BEGIN',
      'BEGIN',
      'BEGIN IMMEDIATE',
      'BEGIN CONCURRENT',
      'SAVEPOINT whole',
      undefined,
    ]);
    if (begin !== undefined) {
      script.push(begin);
      if (this.#chance(20))
        script.push(this.#pick(['PRAGMA defer_foreign_keys = ON', 'PRAGMA foreign_keys = OFF']));
    }
    const mayAskForKeys = (percent: number): void => {
      if (begin !== undefined && this.#chance(percent))
        script.push(`PRAGMA foreign_keys = ${this.#pick(['ON', 'ON', 'ON', 'OFF'])}`);
    };
    for (let count = this.#pick([1, 1, 2, 2, 3]); count > 0; count--) {
      mayAskForKeys(15);
      script.push(...this.#step());
    }
    mayAskForKeys(15);
    if (begin === 'SAVEPOINT whole') script.push('RELEASE whole');
    else if (begin !== undefined) script.push(this.#chance(4) ? 'ROLLBACK' : 'COMMIT');
    return script.toSpliced(preludeAt, 0, ...this.#prelude);
  }

  #step(): string[] {
    const kind = this.#random.int(1, 100);
    const table = this.#chance(45) ? 'users' : this.#pick(this.#tables);
    if (kind <= 45) return this.#migration(table);
    if (kind <= 50) {
      const seed = `INSERT INTO posts VALUES (${this.#next++}, 'new', 1, NULL)`;
      return [...this.#rebuild('posts'), ...this.#rebuild('users'), seed];
    }
    if (kind <= 62) return this.#reset(table);
    if (kind <= 90) return [this.#statement()];
    const name = `point_${this.#next++}`;
    const undo = this.#chance(60) ? [`ROLLBACK TO ${name}`] : [];
    return [`SAVEPOINT ${name}`, ...this.#step(), ...undo, `RELEASE ${name}`];
  }

  /** Returns a seed, a query, a change, or a statement that is meant to fail. */
  #statement(): string {
    const table = this.#pick(this.#tables);
    const id = this.#random.int(1, 3);
    const row = (up = parents[table] ? id : 'NULL') => `(${this.#next++}, 'new', ${up}, NULL)`;
    return this.#pick([
      `INSERT INTO ${table} VALUES ${row()}`,
      `INSERT INTO ${table} VALUES ${row()}, ${row()}`,
      `INSERT INTO ${table} VALUES ${row()} RETURNING id`,
      `SELECT * FROM ${table} ORDER BY id`,
      `SELECT count(*) FROM ${table}`,
      `DELETE FROM ${table} WHERE id = ${id}`,
      `UPDATE ${table} SET name = 'changed' WHERE id = ${id}`,
      this.#pick([
        `UPDATE ${table} SET id = ${this.#next++} WHERE id = ${id}`,
        `INSERT INTO ${table} VALUES ${row(77)}`,
        `INSERT OR FAIL INTO ${table} VALUES ${row()}, (${this.#next++}, NULL, NULL, NULL)`,
        `INSERT INTO ${table} VALUES (${this.#next++}, NULL, NULL, NULL)`,
        'INSERT INTO missing VALUES (1)',
      ]),
    ]);
  }

  /** Rebuilds a table. The migration may save the child rows first, and restore them afterwards. */
  #migration(table: string): string[] {
    const descendants = this.#tables.filter((one) =>
      [parents[one], parents[parents[one]]].includes(table),
    );
    const backups = descendants.filter(() => this.#chance(30)).map((child) => this.#backup(child));
    const restores = backups.flatMap(({ restore }) => (this.#chance(80) ? restore : []));
    const isViewed = this.#viewed === table && this.#chance(90);
    const rebuild = this.#rebuild(table);
    if (this.#chance(10)) rebuild.splice(this.#random.int(1, rebuild.length), 0, this.#statement());
    return [
      ...backups.flatMap(({ save }) => save),
      ...(isViewed ? ['DROP VIEW IF EXISTS shown'] : []),
      ...rebuild,
      ...(isViewed ? [`CREATE VIEW shown AS SELECT * FROM ${table}`] : []),
      ...(this.#chance(15) ? restores.reverse() : restores),
    ];
  }

  #backup(table: string): { save: string[]; restore: string[] } {
    const query = `SELECT * FROM ${this.#viewed === table ? 'shown' : table}`;
    if (this.#chance(25)) return { save: [this.#seed(table)], restore: [this.#seed(table)] };
    if (this.#chance(30)) {
      const restore = [`INSERT INTO ${table} VALUES ${this.#rows.get(table)}`];
      return { save: [`${query} ORDER BY id`], restore };
    }
    const name = `saved_${this.#next++}`;
    const save = this.#pick([
      [`CREATE TABLE ${name} AS ${query}`],
      [`CREATE TEMP TABLE ${name} AS ${query}`],
      [`CREATE TABLE ${name} (${columns})`, `INSERT INTO ${name} ${query}`],
    ]);
    return { save, restore: [`INSERT INTO ${table} SELECT * FROM ${name}`, `DROP TABLE ${name}`] };
  }

  /** Returns an insert that may read its own table, but saves none of its rows. */
  #seed(table: string): string {
    const id = this.#next++;
    return this.#pick([
      `INSERT INTO ${table} SELECT ${id}, 'derived', up, side FROM ${table} WHERE id = 1`,
      `INSERT INTO ${table} SELECT ${id}, 'seed', 1, NULL WHERE NOT EXISTS (SELECT 1 FROM ${table} WHERE name = 'seed')`,
      `INSERT INTO ${table} SELECT * FROM ${table} WHERE id = 2 ON CONFLICT DO UPDATE SET name = 'again'`,
      `INSERT OR IGNORE INTO ${table} VALUES (1, 'seed', 1, NULL)`,
    ]);
  }

  /** Returns a CREATE TABLE statement, or moves it ahead of the transaction, as some drivers do. */
  #maybeEarly(create: string): string[] {
    if (!this.#chance(35)) return [create];
    this.#prelude.push(create);
    return [];
  }

  #rebuild(table: string): string[] {
    const create = (name) => `CREATE TABLE ${name} ${this.#definitions.get(table)}`;
    const filter = this.#chance(20) ? ` WHERE id <> ${this.#random.int(1, 3)}` : '';
    const selected = this.#chance(75) ? '*' : 'id, upper(name), up, side';
    const copy = (to, from) => `INSERT INTO ${to} SELECT ${selected} FROM ${from}${filter}`;
    const other = this.#chance(8)
      ? `${this.#pick(['__new_', '_alembic_tmp_'])}${table}`
      : `copy_${this.#next++}`;
    const drop = `DROP TABLE ${this.#chance(20) ? 'IF EXISTS ' : ''}${table}`;
    const swap = [drop, `ALTER TABLE ${other} RENAME TO ${table}`];
    if (this.#chance(10)) swap.splice(1, 0, this.#statement());
    const archive = `CREATE ${this.#chance(40) ? 'TEMP ' : ''}TABLE ${other} AS SELECT * FROM ${table}`;
    const kind = this.#random.int(1, 100);
    if (kind <= 50) return [...this.#maybeEarly(create(other)), copy(other, table), ...swap];
    if (kind <= 75)
      return [archive, drop, create(table), copy(table, other), `DROP TABLE ${other}`];
    if (kind <= 79) return [archive, drop];
    if (kind <= 83) return [...this.#maybeEarly(create(other)), copy(other, table), drop];
    if (kind <= 91) {
      const held = `INSERT INTO ${other} VALUES ${this.#rows.get(table)}`;
      return [
        `SELECT * FROM ${table} ORDER BY id`,
        ...this.#maybeEarly(create(other)),
        held,
        ...swap,
      ];
    }
    return [
      `ALTER TABLE ${table} RENAME TO ${other}`,
      create(table),
      copy(table, other),
      `DROP TABLE ${other}`,
    ];
  }

  /** Replaces tables with new ones, after statements that fall just short of making a copy. */
  #reset(table: string): string[] {
    const name = `other_${this.#next++}`;
    const before = this.#pick([
      [],
      [`SELECT * FROM ${table} ORDER BY id`, `CREATE TABLE ${name} (${columns})`],
      [`CREATE TABLE ${name} (${columns})`, `INSERT INTO ${name} VALUES ${this.#rows.get(table)}`],
      [`INSERT INTO users SELECT id + ${100 * this.#next}, name, NULL, NULL FROM ${table}`],
      [
        `SAVEPOINT ${name}`,
        `CREATE TABLE ${name} AS SELECT * FROM ${table}`,
        `ROLLBACK TO ${name}`,
        `RELEASE ${name}`,
      ],
    ]);
    const tables = this.#chance(25) ? this.#tables : [table];
    return [
      ...before,
      ...tables.map((one) => `DROP TABLE IF EXISTS ${one}`),
      ...tables.flatMap((one) => [
        `CREATE TABLE ${one} ${this.#definitions.get(one)}`,
        `INSERT INTO ${one} VALUES ${this.#rows.get(one)}`,
      ]),
    ];
  }

  #chance(percent: number): boolean {
    return this.#random.int(1, 100) <= percent;
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.int(0, items.length - 1)];
  }
}

/**
 * Removes scripts and statements for as long as the program still fails. It leaves transaction
 * control and pragmas in place, so that each script keeps its form.
 */
export async function shrink(
  program: Program,
  fails: (smaller: Program) => Promise<boolean>,
): Promise<Program> {
  for (const smaller of smallerThan(program))
    if (await fails(smaller)) return shrink(smaller, fails);
  return program;
}

function* smallerThan({ scripts, setup }: Program): Iterable<Program> {
  for (const [at, script] of scripts.entries()) {
    yield { setup, scripts: scripts.toSpliced(at, 1) };
    for (let i = script.length - 1; i >= 0; i--) {
      if (/^(BEGIN|COMMIT|ROLLBACK|SAVEPOINT|RELEASE|PRAGMA foreign|SELECT 1)/.test(script[i]))
        continue;
      if (script.length > 1) yield { setup, scripts: scripts.with(at, script.toSpliced(i, 1)) };
    }
  }
  for (let i = setup.length - 1; i >= 0; i--) yield { setup: setup.toSpliced(i, 1), scripts };
}
