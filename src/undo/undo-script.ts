import { foldedName, quotedName, quotedText } from '../base/sql-names.ts';
import { tokensOf } from '../base/sql-tokens.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import type { IndexPlan } from './full-text/index-plan.ts';
import type { IndexStep } from './full-text/mirror.ts';
import { literalOf } from './literals.ts';
import { linksOf, mayMoveRows } from './moved-rows.ts';
import { isOn, type Reversal } from './reversal.ts';
import { ScriptGuards } from './script-guards.ts';
import { checkLinks, findings, links, phase, recordFinding, StagedTable } from './staged-table.ts';
import type { Conflict } from './table-history.ts';
import { foreignKeysOf, fullTextOf, isWellFormed } from './table-shape.ts';
import { upload, type Write } from './upload.ts';
import { has, type Row, tableIn } from './version-diff.ts';

export interface ScriptOptions {
  readonly skipsConflicts: boolean;
  /** Whether the database's connections enforce foreign keys. */
  readonly checksForeignKeys: boolean;
  /** Whether SQLite has its math functions. Without them, SQL cannot tell 0.0 from -0.0. */
  readonly hasMath: boolean;
}

/** The conditions that the script asserts, with the errors that SQLite reports if they are false. */
const assertions = {
  unchanged: 'the schema has changed since the undo was planned (run the command again)',
  related: 'a parent row may have been replaced since the script was printed (print it again)',
  mirrored: 'a full-text index does not equal its table (run the command again)',
  unused: 'a table that the undo would drop holds later writes',
  complete: 'a step of the undo has failed',
  resolved: 'nothing was changed, because of conflicts or errors',
} as const;

/**
 * Begins a transaction that cannot conflict with another writer. A deferred one can, and so can
 * BEGIN IMMEDIATE in a database with concurrent transactions.
 */
export const begin = 'BEGIN EXCLUSIVE';

/** This pragma precedes `begin`, because it has no effect within a transaction. */
export const foreignKeysOff = 'PRAGMA foreign_keys = OFF';

const skippedPerStatement = 1000;
/** Writing this many rows holds the lock only briefly. */
const fewRows = 100;

/**
 * The SQL of an undo, which the command either runs or prints.
 *
 * Foreign keys are off and the triggers are dropped while it writes, so that neither acts again.
 * Other sessions never see that, because it happens within the transaction.
 *
 * A shell may continue after an error, so no check relies on stopping the script. Each records that
 * it has run, and the last statement before COMMIT rolls back unless all of them have.
 */
export class UndoScript {
  readonly indexes: readonly IndexPlan[];
  /** The statements after BEGIN, up to the last check. They lack the comparisons of the indexes. */
  readonly transaction: readonly string[];
  /** The query that describes the conflicts of each table. */
  readonly conflicts: ReadonlyMap<string, string>;
  readonly rowCount: number;
  readonly #reversal: Reversal;
  readonly #options: ScriptOptions;
  readonly #tables: readonly StagedTable[];
  readonly #renumberings: number;
  readonly #skipped: Conflict[] = [];
  /** How many of the conflicts in each table's history are in `#skipped`. */
  readonly #adopted: number[] = [];
  readonly #guards: ScriptGuards;
  #linkCount = 0;

  /** @param indexes the reversal's indexes, except those that are to be left alone */
  constructor(reversal: Reversal, options: ScriptOptions, indexes = reversal.indexes) {
    this.#reversal = reversal;
    this.#options = options;
    this.#renumberings = reversal.history.renumberings;
    this.#tables = reversal.tables.map((table, at) => new StagedTable(table, at + 1));
    this.#guards = new ScriptGuards(reversal.history);
    this.indexes = indexes;
    this.transaction = this.#transaction();
    this.conflicts = new Map(
      this.#tables.map((one) => [one.reversal.shape.name, one.conflictsIn(findings)]),
    );
    this.rowCount = this.#tables.reduce((sum, { count }) => sum + count, 0);
  }

  /** True if the history has since reached a VACUUM that renumbered the rows. */
  get isOutdated(): boolean {
    return this.#renumberings !== this.#reversal.history.renumberings;
  }

  /** The conflicts that are known before the transaction: the history's, and those that callers add. */
  get skipped(): Conflict[] {
    this.#reversal.history.check();
    for (const [at, { firstId, history }] of this.#reversal.tables.entries()) {
      for (const { id, reason } of history.conflicts.slice(this.#adopted[at])) {
        this.#skipped.push({ id: firstId + id, reason });
      }
      this.#adopted[at] = history.conflicts.length;
    }
    return this.#skipped;
  }

  /** Writes the statements that upload the changes. */
  async stage(write: Write, onRows?: (done: number, total: number) => void): Promise<void> {
    const checks = Object.entries(assertions).map(
      ([name, message]) => `${name} CONSTRAINT ${quotedName(message)} CHECK (${name})`,
    );
    for (const sql of this.cleanUp()) await write(sql);
    await write(
      `CREATE TABLE ${findings} (id INTEGER UNIQUE, reason, phase,\n  ${checks.join(',\n  ')})`,
    );
    const linked = {
      table: links,
      columns: ['grouped', 'leads', 'follows'],
      rows: () => this.#links(),
    };
    let done = 0;
    const uploads = [
      ...this.#tables.map((table) => table.upload),
      linked,
      ...this.#guards.uploads,
      ...this.#reversal.orphans.map((one) => one.upload),
    ];
    await upload(write, uploads, (count) => {
      done = Math.min(done + count, this.rowCount);
      onRows?.(done, this.rowCount);
    });
  }

  /** Writes the statements that leave out `skipped` from this position on, and returns its length. */
  async skip(write: Write, from: number): Promise<number> {
    const { skipped } = this;
    if (from === skipped.length) return from;
    await write('SAVEPOINT dqlited_upload');
    for (let at = from; at < skipped.length; at += skippedPerStatement) {
      const rows = skipped
        .slice(at, at + skippedPerStatement)
        .map(({ id, reason }) => `(${id},${literalOf(reason)},${phase.beforeWrite})`);
      await write(
        `INSERT OR IGNORE INTO ${findings} (id, reason, phase) VALUES\n${rows.join(',\n')}`,
      );
    }
    await write('RELEASE dqlited_upload');
    return skipped.length;
  }

  /** Writes the whole script. */
  async print(write: Write): Promise<void> {
    const comparisons = (when: IndexPlan['compares']): string[] =>
      this.indexes
        .filter(({ compares }) => compares === when)
        .flatMap(({ comparison }) => statementsOf(comparison, 'mirrored'));
    const transaction = [
      ...comparisons('before'),
      ...this.#transaction(this.#guards),
      ...comparisons('after'),
    ];
    await this.stage(write);
    await this.skip(write, 0);
    const skippedCount = new Set(this.skipped.map(({ id }) => id)).size;
    await write(
      assertion(
        'complete',
        `count(*) = ${skippedCount} AND (SELECT count(*) FROM ${links}) = ${this.#linkCount} AND ${this.#guards.isStaged} FROM ${findings}`,
      ),
    );
    const checks = transaction.filter((sql) => sql.startsWith(recordFinding)).length + 1;
    const verdict = `INSERT OR ROLLBACK INTO ${findings} (resolved)
  SELECT total(id IS NULL) = ${checks} AND total(${this.#isFatal()}) = 0 FROM ${findings}`;
    const restore = this.#options.checksForeignKeys ? ['PRAGMA foreign_keys = ON'] : [];
    const ending = [...this.conflicts.values(), verdict, 'COMMIT', ...restore, ...this.cleanUp()];
    // The savepoint opens a transaction even if BEGIN has failed.
    const opening = [foreignKeysOff, begin, 'SAVEPOINT dqlited_undo'];
    for (const sql of [...opening, ...transaction, ...ending]) await write(sql);
  }

  /**
   * Returns the queries for the conflicts that a reader can see beforehand. Their results are valid if
   * the query `isValid` yields true. A small undo leaves reused ids to its transaction, which also
   * lists their children and the constraints that would fail.
   */
  preview(): { isValid: string; conflicts: Map<string, string> } {
    const { history, needsLaterCommits, toCreate } = this.#reversal;
    const conflicts = new Map<string, string>();
    for (const table of this.#tables) {
      const { name } = table.reversal.shape;
      if (tableIn(toCreate, name)) continue;
      const found = table.preview(
        history.schemaCookie,
        this.#options.hasMath,
        this.rowCount > fewRows,
      );
      conflicts.set(name, table.conflictsIn(`(${found.join(' UNION ALL ')})`));
    }
    // A VACUUM that the history has yet to reach can cause false conflicts.
    const hasCookie = `(SELECT schema_version FROM pragma_schema_version) = ${history.schemaCookie}`;
    const isValid = `SELECT ${needsLaterCommits ? hasCookie : 1} AND ${this.#hasSchema([...conflicts.keys()])}`;
    return { isValid, conflicts };
  }

  /** The condition that a finding keeps the transaction from committing. */
  #isFatal(): string {
    return this.#options.skipsConflicts ? `phase > ${phase.beforeWrite}` : 'id NOT NULL';
  }

  *#links(): Generator<Row> {
    const { history, tables } = this.#reversal;
    this.#linkCount = 0;
    if (!this.#options.skipsConflicts || !mayMoveRows(tables)) return;
    for (const { follows, group, id, leads } of linksOf(tables, history.file)) {
      this.#linkCount++;
      yield [id, group, leads, follows].map(BigInt);
    }
  }

  #transaction(guards?: ScriptGuards): string[] {
    const { counters, history, live, toCreate, toDrop } = this.#reversal;
    const { indexes } = this;
    const { schemaCookie } = history;
    const tables = this.#tables;
    const written = tables.map(({ reversal }) => reversal.shape.name);
    const isTrigger = ({ type }: SchemaEntry): boolean => type === 'trigger';
    const isTable = ({ type }: SchemaEntry): boolean => type === 'table';
    const triggers = live.filter(
      (one) => isTrigger(one) && written.some((name) => isOn(one, name)),
    );
    const suspended = triggers.filter((trigger) => !has(toDrop, trigger));
    const droppedFirst = [...suspended, ...toDrop.filter((entry) => !isTable(entry))];
    const newTables = toCreate.filter(isTable);
    const stored = [...live, ...newTables].filter(({ hasRows }) => hasRows);
    const keys = this.#foreignKeyChecks(stored, guards);
    const isRecreated = (name: string): boolean => newTables.some((table) => table.name === name);
    return [
      assertion(
        'unchanged',
        this.#hasSchema([
          ...written,
          ...indexes.flatMap(({ index, table }) => [index.name, table.name]),
          ...keys.tables,
        ]),
      ),
      assertion('complete', 'NOT foreign_keys FROM pragma_foreign_keys'),
      ...tables.map(({ isStaged }) => assertion('complete', isStaged)),
      // Otherwise, a UNIQUE constraint would expose a chain of moved rows one attempt at a time.
      checkLinks,
      ...this.#compare(schemaCookie, (table) => !isRecreated(table)),
      ...droppedFirst.sort((a, b) => Number(isTrigger(b)) - Number(isTrigger(a))).map(dropOf),
      ...existence(droppedFirst, false),
      ...newTables.flatMap(createOf),
      ...this.#compare(schemaCookie, isRecreated),
      ...keys.before,
      ...tables.flatMap((table) => table.write()),
      ...toCreate.filter((entry) => !isTable(entry) && !isTrigger(entry)).flatMap(createOf),
      ...keys.after,
      checkLinks,
      ...toDrop.filter(isTable).flatMap(dropIfEmpty),
      ...existence(toDrop.filter(isTable), false),
      ...counters.flatMap(([table, value]) => raiseCounter(table, value)),
      ...indexes.flatMap(({ refill }) => refill.flatMap((step) => statementsOf(step, 'complete'))),
      // Triggers fire in the order of their creation, which `live` preserves.
      ...[...toCreate.filter(isTrigger), ...suspended].flatMap(createOf),
      ...existence([...toCreate, ...suspended], true),
    ];
  }

  #compare(schemaCookie: number, isIncluded: (table: string) => boolean): string[] {
    return this.#tables
      .filter(({ reversal }) => isIncluded(reversal.shape.name))
      .flatMap((table) => [
        ...table.compare(schemaCookie, this.#options.hasMath),
        ...table.prepare(),
      ]);
  }

  /**
   * Checks only the rows that the undo writes, so that an older violation does not block it. Even if
   * foreign keys are off, skipping a row must not separate a parent from its children.
   */
  #foreignKeyChecks(
    schema: readonly SchemaEntry[],
    guards: ScriptGuards | undefined,
  ): Record<'before' | 'after' | 'tables', string[]> {
    const checks = { before: [] as string[], after: [] as string[], tables: [] as string[] };
    const staged = (name: string): StagedTable | undefined =>
      this.#tables.find(({ reversal }) => foldedName(reversal.shape.name) === foldedName(name));
    const { checksForeignKeys, skipsConflicts } = this.#options;
    for (const key of foreignKeysOf(schema)) {
      if (!checksForeignKeys && !isWellFormed(key, schema)) continue;
      const [child, parent] = [staged(key.child), staged(key.parent)];
      const orphans = this.#reversal.orphans.find((one) => one.belongTo(key));
      const findsOrphans = checksForeignKeys || skipsConflicts;
      const asChild =
        (findsOrphans && child?.checkAsChild(key, parent, checksForeignKeys, orphans)) || [];
      const hasSameParents = child && guards?.hasSameParents(key);
      if (hasSameParents) checks.before.push(assertion('related', hasSameParents));
      const isUnchecked = this.#reversal.history.follows(key) ? guards?.isNewChild(key) : '1';
      const { after = [], before = [] } =
        parent?.checkAsParent(key, child, findsOrphans, isUnchecked, orphans) ?? {};
      checks.before.push(...before);
      checks.after.push(...asChild, ...after);
      if (asChild.length > 0) checks.tables.push(key.parent);
    }
    return checks;
  }

  /**
   * The condition that the schema is as planned, as far as it matters: the objects of these tables,
   * and any table that may refer to them.
   */
  #hasSchema(names: readonly string[]): string {
    const { live, toCreate, toDrop } = this.#reversal;
    const tables = [...new Set([...names, ...[...toCreate, ...toDrop].map(({ table }) => table)])];
    // However a name is quoted, its first word appears unchanged.
    const words = tables.map((name) => /\w+/.exec(foldedName(name))?.[0] ?? '');
    const patterns = words.map((word) => `references*[^a-z0-9_]${word}[^a-z0-9_]`);
    const expressions = patterns.map((pattern) => new RegExp(pattern.replace('*', '.*'), 's'));
    const relevant = live.filter(
      (entry) =>
        entry.sql !== '' &&
        (entry.isVirtual ||
          expressions.some((expression) => expression.test(foldedName(entry.sql))) ||
          tables.some((one) => isOn(entry, one))),
    );
    return `count(*) = ${relevant.length} AND count(*) = total(sql IN (${relevant.map(({ sql }) => `\n    ${literalOf(sql)}`).join()}))
  FROM main.sqlite_master WHERE sql NOT NULL AND (type = 'table' AND rootpage = 0
    OR tbl_name COLLATE NOCASE IN (${tables.map(quotedText).join(', ')})
    OR 1 IN (${patterns.map((pattern) => `lower(sql) GLOB '*${pattern}*'`).join(', ')}))`;
  }

  /** The statements that drop the temporary tables. */
  cleanUp(): string[] {
    const names = [
      findings,
      links,
      ...this.#guards.uploads.map(({ table }) => table),
      ...this.#reversal.orphans.map(({ upload }) => upload.table),
      ...this.#tables.flatMap(({ temporaries }) => temporaries),
    ];
    return names.map((name) => `DROP TABLE IF EXISTS ${name}`);
  }
}

/** @param condition may be followed by a FROM clause that yields one row */
function assertion(name: keyof typeof assertions, condition: string): string {
  return `${recordFinding} (${name}) SELECT ${condition}`;
}

function statementsOf({ command, condition }: IndexStep, name: keyof typeof assertions): string[] {
  return [...(command === undefined ? [] : [command]), assertion(name, condition)];
}

type SchemaObject = Pick<SchemaEntry, 'name' | 'type'>;

function existence(entries: readonly SchemaObject[], exists: boolean): string[] {
  if (entries.length === 0) return [];
  const names = entries.map(({ name, type }) => quotedText(`${type} ${name}`));
  const found = `FROM main.sqlite_master WHERE type || ' ' || name IN (${names.join(', ')})`;
  return [assertion('complete', `count(*) = ${exists ? names.length : 0} ${found}`)];
}

function createOf({ sql, type }: SchemaEntry): string[] {
  // A definition can end with a comment, which would swallow the semicolon.
  const create = /--[^\n]*$/.test(sql.slice(tokensOf(sql).at(-1)?.end)) ? `${sql}\n` : sql;
  if (!sql.includes('"') || type === 'view' || type === 'trigger') return [create];
  // A stored table or index may have double-quoted strings, which a new one may not.
  return ['PRAGMA double_quoted_strings = on', create, 'PRAGMA double_quoted_strings = default'];
}

function dropOf({ name, type }: SchemaObject): string {
  return `DROP ${type.toUpperCase()} main.${quotedName(name)}`;
}

function raiseCounter(table: string, value: bigint): string[] {
  const counter = `main.sqlite_sequence WHERE name = ${quotedText(table)}`;
  return [
    `DELETE FROM ${counter} AND seq < ${value}`,
    `INSERT INTO main.sqlite_sequence SELECT ${quotedText(table)}, ${value} WHERE NOT EXISTS (SELECT 1 FROM ${counter})`,
    assertion('complete', `count(*) > 0 FROM ${counter} AND seq >= ${value}`),
  ];
}

/**
 * The rows that the commit inserted are gone by now, so any others are later writes. They cannot
 * be skipped, because they would go down with the table.
 */
function dropIfEmpty(table: SchemaEntry): string[] {
  if (fullTextOf(table)?.content) return [dropOf(table)];
  const isEmpty = `NOT EXISTS (SELECT 1 FROM main.${quotedName(table.name)})`;
  return [assertion('unused', isEmpty), dropOf(table)];
}
