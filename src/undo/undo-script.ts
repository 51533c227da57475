import { foldedName, tokensOf } from '../base/sql-tokens.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import { RowDumper } from '../formats/sql-dump-rows.ts';
import { quotedName, quotedText } from '../formats/sql-names.ts';
import { literalOf } from './literals.ts';
import { has, isOn, type Reversal } from './reversal.ts';
import { findings, phase, recordFinding, StagedTable } from './staged-table.ts';
import { foreignKeysOf, fullTextOf } from './table-shape.ts';

/** Takes one statement, without its semicolon. */
export type Write = (sql: string | Buffer) => Promise<void>;

/** A change that is left out, because an earlier attempt found that it violates a constraint. */
export interface Skipped {
  readonly id: bigint;
  readonly reason: string;
}

export interface ScriptOptions {
  readonly skipsConflicts: boolean;
  /** Whether the database's connections enforce foreign keys. */
  readonly checksForeignKeys: boolean;
  /** Whether SQLite has its math functions. Without them, SQL cannot tell 0.0 from -0.0. */
  readonly hasMath: boolean;
}

/** The conditions that the script asserts, with the errors that SQLite reports if they are false. */
const assertions = {
  unchanged: 'the schema has changed since the undo was planned',
  unused: 'a table that the undo would drop holds later writes',
  complete: 'a step of the undo has failed',
  resolved: 'nothing was changed, because of conflicts or errors',
} as const;

/**
 * Begins a transaction that cannot conflict with another writer. A deferred one can, even if it only
 * fills temporary tables, and so can BEGIN IMMEDIATE in a database with concurrent transactions.
 */
export const begin = 'BEGIN EXCLUSIVE';

const skippedPerStatement = 1000;

/**
 * The SQL of an undo, which the command either runs or prints.
 *
 * Foreign keys are off and the triggers are dropped while it writes, so that neither acts again.
 * Other sessions never see that, because it happens within the transaction.
 *
 * A shell may carry on after an error, so no check relies on stopping the script. Each records that
 * it has run, and the last statement before COMMIT rolls back unless all of them have.
 */
export class UndoScript {
  /** The statements from BEGIN up to the last check. */
  readonly transaction: readonly string[];
  /** The queries that describe the conflicts. */
  readonly conflicts: readonly string[];
  readonly skipsConflicts: boolean;
  readonly #reversal: Reversal;
  readonly #options: ScriptOptions;
  readonly #tables: StagedTable[] = [];

  constructor(reversal: Reversal, options: ScriptOptions) {
    this.#reversal = reversal;
    this.#options = options;
    let firstId = 1;
    for (const [at, table] of reversal.tables.entries()) {
      const staged = new StagedTable(table, at + 1, firstId);
      this.#tables.push(staged);
      firstId += staged.count;
    }
    this.transaction = this.#transaction();
    this.conflicts = this.#tables.map(({ conflicts }) => conflicts);
    this.skipsConflicts = options.skipsConflicts;
  }

  /** Writes the statements that upload the changes, in a transaction of their own. */
  async stage(write: Write): Promise<void> {
    const checks = Object.entries(assertions).map(
      ([name, message]) => `${name} CONSTRAINT ${quotedName(message)} CHECK (${name})`,
    );
    for (const sql of [begin, ...this.#cleanUp()]) await write(sql);
    await write(
      `CREATE TABLE ${findings} (id INTEGER UNIQUE, reason, phase,\n  ${checks.join(',\n  ')})`,
    );
    const longRows = new RowDumper((piece) => write(Buffer.from(piece).subarray(0, -2)));
    for (const table of this.#tables) await table.stage(write, longRows);
    await longRows.end();
    await write('COMMIT');
  }

  /** Writes the statements that leave changes out. They go between `stage` and `transaction`. */
  async skip(write: Write, skipped: readonly Skipped[]): Promise<void> {
    for (let at = 0; at < skipped.length; at += skippedPerStatement) {
      const rows = skipped
        .slice(at, at + skippedPerStatement)
        .map(({ id, reason }) => `(${id},${literalOf(reason)},${phase.beforeWrite})`);
      await write(`${recordFinding} (id, reason, phase) VALUES\n${rows.join(',\n')}`);
    }
  }

  /** Writes the whole script. */
  async print(write: Write, skipped: readonly Skipped[]): Promise<void> {
    await this.stage(write);
    await this.skip(write, skipped);
    const checks = this.transaction.filter((sql) => sql.startsWith(recordFinding)).length;
    const isFatal = this.skipsConflicts ? `phase > ${phase.beforeWrite}` : 'id NOT NULL';
    const verdict = `INSERT OR ROLLBACK INTO ${findings} (resolved)
  SELECT total(id IS NULL) = ${checks} AND total(${isFatal}) = 0 FROM ${findings}`;
    const restore = this.#options.checksForeignKeys ? ['PRAGMA foreign_keys = ON'] : [];
    const ending = [...this.conflicts, verdict, 'COMMIT', ...restore, ...this.#cleanUp()];
    for (const sql of [...this.transaction, ...ending]) await write(sql);
  }

  #transaction(): string[] {
    const { counters, live, schemaCookie, toCreate, toDrop, toRebuild } = this.#reversal;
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
    const keys = this.#foreignKeyChecks([...live, ...newTables].filter(({ hasRows }) => hasRows));
    const rebuilt = (command: string, names: readonly string[]): string[] =>
      names.flatMap((name) => [
        `INSERT INTO main.${quotedName(name)} (${quotedName(name)}, rank) VALUES (${command})`,
        assertion('complete', 'changes() = 1'),
      ]);
    const isRecreated = (name: string): boolean => newTables.some((table) => table.name === name);
    return [
      'PRAGMA foreign_keys = OFF',
      begin,
      // This opens a transaction even if BEGIN has failed.
      'SAVEPOINT dqlited_undo',
      assertion('unchanged', this.#hasSchema([...written, ...toRebuild, ...keys.tables])),
      assertion('complete', 'NOT foreign_keys FROM pragma_foreign_keys'),
      ...tables.map(({ isStaged }) => assertion('complete', isStaged)),
      // Rebuilding an index is exact only if it matches its content now.
      ...rebuilt(
        "'integrity-check', 1",
        toRebuild.filter((name) => !isRecreated(name)),
      ),
      ...this.#compare(schemaCookie, (table) => !isRecreated(table)),
      ...droppedFirst.sort((a, b) => Number(isTrigger(b)) - Number(isTrigger(a))).map(dropOf),
      ...existence(droppedFirst, false),
      ...newTables.map(createOf),
      ...this.#compare(schemaCookie, isRecreated),
      ...keys.before,
      ...tables.flatMap((table) => table.write()),
      ...toCreate.filter((entry) => !isTable(entry) && !isTrigger(entry)).map(createOf),
      ...keys.after,
      ...toDrop.filter(isTable).flatMap(dropIfEmpty),
      ...existence(toDrop.filter(isTable), false),
      ...counters.flatMap(([table, value]) => raiseCounter(table, value)),
      ...rebuilt("'rebuild', NULL", toRebuild),
      // Triggers fire in the order of their creation, which `live` preserves.
      ...[...toCreate.filter(isTrigger), ...suspended].map(createOf),
      ...existence([...toCreate, ...suspended], true),
    ];
  }

  #compare(schemaCookie: number, isIncluded: (table: string) => boolean): string[] {
    return this.#tables
      .filter(({ reversal }) => isIncluded(reversal.shape.name))
      .flatMap((table) => table.compare(schemaCookie, this.#options.hasMath));
  }

  /** Checks only the rows that the undo writes, so that an older violation does not block it. */
  #foreignKeyChecks(
    schema: readonly SchemaEntry[],
  ): Record<'before' | 'after' | 'tables', string[]> {
    const checks = { before: [] as string[], after: [] as string[], tables: [] as string[] };
    const staged = (name: string): StagedTable | undefined =>
      this.#tables.find(({ reversal }) => foldedName(reversal.shape.name) === foldedName(name));
    for (const key of this.#options.checksForeignKeys ? foreignKeysOf(schema) : []) {
      const asChild = staged(key.child)?.checkAsChild(key, staged(key.parent)) ?? [];
      const { after = [], before = [] } = staged(key.parent)?.checkAsParent(key) ?? {};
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
    const relevant = live.filter(
      (entry) =>
        entry.sql !== '' &&
        (entry.isVirtual ||
          /references/i.test(entry.sql) ||
          tables.some((one) => isOn(entry, one))),
    );
    return `count(*) = ${relevant.length} AND count(*) = total(sql IN (${relevant.map(({ sql }) => `\n    ${literalOf(sql)}`).join()}))
  FROM main.sqlite_master WHERE sql NOT NULL AND (type = 'table' AND rootpage = 0
    OR instr(lower(sql), 'references') OR tbl_name COLLATE NOCASE IN (${tables.map(quotedText).join(', ')}))`;
  }

  #cleanUp(): string[] {
    const names = [findings, ...this.#tables.flatMap(({ temporaries }) => temporaries)];
    return names.map((name) => `DROP TABLE IF EXISTS ${name}`);
  }
}

/** @param condition may be followed by a FROM clause that yields one row */
function assertion(name: keyof typeof assertions, condition: string): string {
  return `${recordFinding} (${name}) SELECT ${condition}`;
}

function existence(entries: readonly SchemaEntry[], exists: boolean): string[] {
  if (entries.length === 0) return [];
  const names = entries.map(({ name, type }) => quotedText(`${type} ${name}`));
  const found = `FROM main.sqlite_master WHERE type || ' ' || name IN (${names.join(', ')})`;
  return [assertion('complete', `count(*) = ${exists ? names.length : 0} ${found}`)];
}

function createOf({ sql }: SchemaEntry): string {
  // A definition can end with a comment, which would swallow the semicolon.
  return /--[^\n]*$/.test(sql.slice(tokensOf(sql).at(-1)?.end)) ? `${sql}\n` : sql;
}

function dropOf({ name, type }: SchemaEntry): string {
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
