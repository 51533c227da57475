import { Failure } from '../base/errors.ts';
import { foldedName, tokensOf } from '../base/sql-tokens.ts';
import { mentions } from '../base/table-text.ts';
import { alterationOf } from '../changes/diff/alteration.ts';
import { isSameValue, type RowChange } from '../changes/diff/change.ts';
import { DatabaseFile } from '../changes/diff/database-file.ts';
import { PageParents } from '../changes/diff/page-parents.ts';
import type { Pages } from '../changes/diff/pages.ts';
import { type Comparison, rowChanges } from '../changes/diff/row-changes.ts';
import { readSchema, type SchemaEntry } from '../changes/diff/schema.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import { unalteredPair } from '../changes/diff/table-pair.ts';
import { pageBytes } from '../protocol/commands.ts';
import { schemaCookieOf } from '../vfs/page-one.ts';
import { noRows, type RowCounts, tableFilter } from './commit-summary.ts';
import { itemsOf, resultOf, type Versions } from './page-journal.ts';
import {
  type FullTextTable,
  fullTextOf,
  locatedByKey,
  shapeOf,
  type TableShape,
} from './table-shape.ts';

/** The kinds of change. The rows of a created or dropped table go with the table. */
export const changeKinds = ['insert', 'update', 'delete', 'create', 'drop'] as const;
export type ChangeKind = (typeof changeKinds)[number];

/** The part of a commit to reverse. A list that is undefined selects everything. */
export interface Selection {
  readonly tables: readonly string[] | undefined;
  readonly kinds: readonly ChangeKind[] | undefined;
}

/** The changes to the rows of one table that are to be reversed. */
export interface TableReversal {
  readonly shape: TableShape;
  readonly counts: RowCounts;
  /** The stored columns that were added after the commit. A restored row gets their defaults. */
  readonly laterColumns: readonly string[];
  /** The case-folded names of the stored columns that no update changed. */
  readonly untouched: ReadonlySet<string>;
  /** The positions of the columns in which a new value is 0.0 or -0.0. */
  readonly zeros: ReadonlySet<number>;
  /** Reads the changes from the pages again, so that they need not be held in memory. */
  changes(): Iterable<RowChange>;
}

/** Everything that an undo does. */
export interface Reversal {
  /** The live schema on which this plan depends. */
  readonly live: readonly SchemaEntry[];
  /** The objects that the commit created, and those that it dropped. */
  readonly toDrop: readonly SchemaEntry[];
  readonly toCreate: readonly SchemaEntry[];
  readonly tables: readonly TableReversal[];
  /** The full-text tables with external content whose index must follow. */
  readonly toRebuild: readonly string[];
  /** The AUTOINCREMENT counters to raise. None is ever lowered, because ids must not be reused. */
  readonly counters: readonly (readonly [table: string, value: bigint])[];
  /** The schema cookie after the commit. As long as it is current, no VACUUM has run since. */
  readonly schemaCookie: number;
}

/** Thrown for a change that cannot be reversed exactly. */
export class Refusal extends Failure {}

/** The offsets of the header fields that applications set. */
const headerFields = { user_version: 60, application_id: 68 };

/**
 * Plans the reversal of the selected changes between two versions, in a database with the schema
 * `live`. It reads no live rows, because only the transaction itself can check those.
 * @throws Refusal
 */
export function planReversal(
  versions: Versions,
  live: readonly SchemaEntry[],
  selection: Selection,
  queries: SchemaQueries,
): Reversal {
  if (versions.dropsDatabase) throw new Refusal('it dropped the database');
  const [oldHeader, header] = [pageOneOf(versions.before), pageOneOf(versions.after)];
  for (const [field, at] of Object.entries(headerFields)) {
    const isSelected = selection.tables === undefined && selection.kinds === undefined;
    if (isSelected && oldHeader.readInt32BE(at) !== header.readInt32BE(at)) {
      throw new Refusal(`it changed PRAGMA ${field}`);
    }
  }
  const planner = new Planner(versions, live, selection, queries);
  return { ...planner.plan(), live, schemaCookie: schemaCookieOf(header) | 0 };
}

class Planner {
  readonly #comparison: Comparison;
  readonly #before: readonly SchemaEntry[];
  readonly #after: readonly SchemaEntry[];
  readonly #live: readonly SchemaEntry[];
  readonly #kinds: readonly ChangeKind[];
  readonly #isNamed: (table: string) => boolean;
  readonly #queries: SchemaQueries;

  constructor(
    versions: Versions,
    live: readonly SchemaEntry[],
    { kinds = changeKinds, tables }: Selection,
    queries: SchemaQueries,
  ) {
    const before = resultOf(DatabaseFile.open(versions.before));
    const after = resultOf(DatabaseFile.open(versions.after));
    this.#before = resultOf(readSchema(before, queries));
    this.#after = resultOf(readSchema(after, queries));
    const stored = this.#before.filter(({ hasRows }) => hasRows);
    const roots = new Map(stored.map((table) => [table.root, table]));
    const marks = resultOf(PageParents.of(before, roots.keys()));
    resultOf(marks.mark(before, after, versions.changed, roots));
    this.#comparison = { before, after, marks };
    this.#live = live;
    this.#kinds = kinds;
    this.#isNamed = tableFilter(tables);
    this.#queries = queries;
  }

  plan(): Omit<Reversal, 'live' | 'schemaCookie'> {
    const [dropped, created] = [
      this.#selected(this.#before, this.#after, 'drop'),
      this.#selected(this.#after, this.#before, 'create'),
    ];
    const kept = this.#after.filter((entry) => isDeclared(entry) && this.#isKept(entry));
    const candidates = [...kept, ...dropped, ...created].filter(({ type }) => type === 'table');
    const ordinary = candidates
      .filter(({ isVirtual, name }) => !isVirtual && this.#isNamed(name))
      .flatMap((table) => this.#reversalOf(table, shapeOf(this.#extended(table)), table));
    const virtual = candidates
      .filter(({ isVirtual }) => isVirtual)
      .flatMap((table) => this.#virtualReversalOf(table, ordinary));
    const tables = [...ordinary, ...virtual];
    this.#checkLiveSchema(dropped, created, tables);
    const remaining = [...this.#live.filter((entry) => !has(created, entry)), ...dropped];
    return {
      toDrop: created,
      toCreate: dropped,
      tables,
      toRebuild: remaining
        .filter((entry) => this.#needsRebuild(entry, ordinary, dropped.includes(entry)))
        .map(({ name }) => name),
      counters: this.#counters(dropped, tables),
    };
  }

  /** Returns the selected objects that only the first schema has. */
  #selected(
    schema: readonly SchemaEntry[],
    other: readonly SchemaEntry[],
    kind: ChangeKind,
  ): SchemaEntry[] {
    const found = schema.filter(
      (entry) => isDeclared(entry) && !has(other, entry) && this.#isNamed(entry.table),
    );
    const altered = found.find(({ name, type }) => type === 'table' && tableIn(other, name));
    if (altered !== undefined) throw new Refusal(`it altered the table ${altered.name}`);
    return this.#kinds.includes(kind) ? found : [];
  }

  #isKept(entry: SchemaEntry | undefined): boolean {
    return entry !== undefined && has(this.#before, entry) && has(this.#after, entry);
  }

  /** Returns the live version of a table if that has only gained columns, and otherwise `table`. */
  #extended(table: SchemaEntry): SchemaEntry {
    const live = tableIn(this.#live, table.name);
    if (live?.name !== table.name || live.sql === table.sql) return table;
    if (!(live.hasRows && table.hasRows && this.#isKept(table))) return table;
    const alteration = alterationOf(table, live);
    if (alteration === undefined) return table;
    const { droppedColumns, references, renamedColumns } = alteration;
    const keepsParents = references.every(({ oldSpelling, spelling }) => spelling === oldSpelling);
    return keepsParents && droppedColumns.length + renamedColumns.length === 0 ? live : table;
  }

  /** Reads all changes to a table that stores rows. */
  #changesOf(name: string): Iterable<RowChange> {
    const [old, now] = [tableIn(this.#before, name), tableIn(this.#after, name)];
    const table = now ?? old;
    if (table === undefined) return [];
    return itemsOf(
      rowChanges(this.#comparison, unalteredPair(table, old?.root ?? 0, now?.root ?? 0)),
    );
  }

  /** @param stored the table that stores the rows of `table` */
  #reversalOf(table: SchemaEntry, shape: TableShape, stored: SchemaEntry): TableReversal[] {
    const kinds = this.#isKept(table) ? this.#kinds : changeKinds;
    const all = (): Iterable<RowChange> => this.#changesOf(stored.name);
    const live = this.#extended(stored);
    const later = live.definition.columns.slice(stored.definition.columns.length);
    // ADD COLUMN gives its default to every row, and would have given it to these too.
    const filled = (row: RowChange['old']): RowChange['old'] =>
      row && [...row, ...later.map(({ defaultValue }) => defaultValue)];
    function* changes(): Generator<RowChange> {
      const columns = live.definition.columnNames;
      for (const change of all()) {
        if (!kinds.includes(change.op)) continue;
        yield later.length === 0
          ? change
          : { ...change, columns, old: filled(change.old), new: filled(change.new) };
      }
    }
    const counts = noRows();
    const zeros = new Set<number>();
    let untouched: Set<string> | undefined;
    // A row has no key if its primary key holds a NULL.
    let hasKeys = true;
    for (const change of changes()) {
      counts[change.op]++;
      hasKeys &&= change.rowid !== undefined;
      untouched ??= new Set(change.columns.map(foldedName));
      for (const [at, value] of change.new?.entries() ?? []) {
        if (value === 0) zeros.add(at);
        if (change.old === undefined || isSameValue(value, change.old[at])) continue;
        untouched.delete(foldedName(change.columns[at] ?? ''));
      }
    }
    if (untouched === undefined) return [];
    if (table.hasRows && hidesRowid(live, shape)) {
      throw new Refusal(`the columns of ${table.name} hide its rowid`);
    }
    const laterColumns = later.map(({ name }) => name);
    const schema = [...this.#before, ...this.#after, ...this.#live];
    const located = hasKeys ? locatedByKey(shape, stored, schema, this.#queries) : shape;
    return [{ shape: located, counts, laterColumns, untouched, zeros, changes }];
  }

  /**
   * A virtual table's shadow tables cannot be reversed row by row, because later writes reorganize
   * them. A full-text table that holds its own text is therefore changed through SQL, like an
   * ordinary one. It is selected together with the tables whose triggers write to it.
   */
  #virtualReversalOf(table: SchemaEntry, ordinary: readonly TableReversal[]): TableReversal[] {
    const { name } = table;
    const isFed = ordinary.some(({ shape }) => this.#feeds(shape.name, name));
    if (!(this.#isNamed(name) || isFed) || !this.#hasChangedShadows(name)) return [];
    const fullText = fullTextOf(table);
    const refusal = (reason: string): Refusal => new Refusal(`it changed ${name}, ${reason}`);
    if (fullText === undefined) throw refusal('a virtual table other than FTS5');
    const { content, shape } = fullText;
    if (content === '') throw refusal('a contentless full-text table');
    for (const { key } of this.#changesOf(`${name}_config`)) {
      if (key[0] !== 'version' && has(this.#before, table)) throw refusal('with its options');
    }
    if (content !== undefined) {
      if (this.#isKept(table) && !this.#followsContent(name, content)) {
        throw refusal(`a full-text index that does not mirror the table ${content}`);
      }
      return [];
    }
    const text = tableIn([...this.#after, ...this.#before], `${name}_content`);
    if (text?.definition.columns.length !== shape.columns.length + 1) {
      throw refusal('a full-text table with locales');
    }
    return this.#reversalOf(table, shape, text);
  }

  #hasChangedShadows(owner: string): boolean {
    return [...this.#before, ...this.#after].some(
      ({ name, shadowOf }) => shadowOf === owner && !isEmpty(this.#changesOf(name)),
    );
  }

  /** Returns whether a trigger on `table` names the other table. */
  #feeds(table: string, other: string): boolean {
    return [...this.#before, ...this.#live].some(
      (entry) => entry.type === 'trigger' && isOn(entry, table) && refersTo(entry, other),
    );
  }

  /** Returns whether an external content index gained and lost as many rows as its content did. */
  #followsContent(index: string, content: string): boolean {
    if (!this.#isKept(tableIn(this.#before, content))) return false;
    const growthOf = (table: string): number => {
      let rows = 0;
      for (const change of this.#changesOf(table))
        rows += Number(!change.old) - Number(!change.new);
      return rows;
    };
    const sizes = `${index}_docsize`;
    return tableIn(this.#after, sizes) === undefined || growthOf(sizes) === growthOf(content);
  }

  /** Returns whether `entry` is an external content index that the reversal leaves out of date. */
  #needsRebuild(entry: SchemaEntry, tables: readonly TableReversal[], isDropped: boolean): boolean {
    const { content, sources }: Partial<FullTextTable> = fullTextOf(entry) ?? {};
    if (!content || sources === undefined) return false;
    if (isDropped) return true;
    const table = tables.find(({ shape }) => foldedName(shape.name) === foldedName(content));
    // Dropping a table fires no triggers, and so leaves its index as it was.
    if (table === undefined || !this.#isKept(tableIn(this.#before, content))) return false;
    const { counts, untouched } = table;
    const isAffected =
      counts.insert + counts.delete > 0 || !sources.every((one) => untouched.has(foldedName(one)));
    // An index that neither the commit nor a trigger maintains is the application's to rebuild.
    return isAffected && (this.#feeds(content, entry.name) || this.#hasChangedShadows(entry.name));
  }

  #checkLiveSchema(
    dropped: readonly SchemaEntry[],
    created: readonly SchemaEntry[],
    tables: readonly TableReversal[],
  ): void {
    const written = tables.flatMap(({ shape }) => tableIn(this.#after, shape.name) ?? []);
    const changed = [...written, ...created].find(
      (entry) => !has(this.#live, this.#extended(entry)),
    );
    if (changed !== undefined) {
      throw new Refusal(`the ${changed.type} ${changed.name} has been altered or dropped since`);
    }
    const remaining = this.#live.filter((entry) => !has(created, entry));
    for (const { name, type } of dropped) {
      const isNamesake = (entry: SchemaEntry): boolean =>
        foldedName(entry.name) === foldedName(name) &&
        (entry.type === 'trigger') === (type === 'trigger');
      if (remaining.some(isNamesake)) throw new Refusal(`the name ${name} is in use again`);
    }
    const later = remaining.filter((entry) => !has(this.#after, entry));
    for (const { name, type } of created) {
      const user = type !== 'index' && later.find((entry) => refersTo(entry, name));
      if (user) throw new Refusal(`the later ${user.type} ${user.name} refers to ${name}`);
    }
    const triggers = remaining.filter(({ type }) => type === 'trigger');
    const crafted = [...dropped, ...triggers].find((entry) => !isOneStatement(entry));
    if (crafted !== undefined) {
      throw new Refusal(`the definition of ${crafted.name} holds more than one statement`);
    }
  }

  #counters(
    dropped: readonly SchemaEntry[],
    tables: readonly TableReversal[],
  ): Reversal['counters'] {
    const names = [...dropped, ...tables.map(({ shape }) => shape)].map(({ name }) => name);
    return [...this.#changesOf('sqlite_sequence')].flatMap((change) => {
      const [[table, old], [, now]] = [change.old ?? [], change.new ?? []];
      if (typeof table !== 'string' || typeof old !== 'bigint' || !names.includes(table)) return [];
      return typeof now === 'bigint' && now >= old ? [] : [[table, old] as const];
    });
  }
}

/** Returns whether an index or trigger belongs to a table. */
export function isOn(entry: SchemaEntry, table: string): boolean {
  return foldedName(entry.table) === foldedName(table);
}

/** Returns whether a schema has an object of exactly this definition. */
export function has(schema: readonly SchemaEntry[], { name, sql }: SchemaEntry): boolean {
  return schema.some((entry) => entry.name === name && entry.sql === sql);
}

/**
 * Returns false for the objects that SQLite, virtual tables and the client create on their own. The
 * client's record of a write must outlive the write, or a delayed request could repeat it.
 */
function isDeclared({ isInternal, name, shadowOf }: SchemaEntry): boolean {
  return !isInternal && shadowOf === undefined && name !== 'dqlited_outcomes';
}

function tableIn(schema: readonly SchemaEntry[], name: string): SchemaEntry | undefined {
  const folded = foldedName(name);
  return schema.find((entry) => entry.type === 'table' && foldedName(entry.name) === folded);
}

function refersTo({ sql }: SchemaEntry, name: string): boolean {
  return mentions(tokensOf(sql), [name]);
}

function hidesRowid(table: SchemaEntry, { hiddenRowid }: TableShape): boolean {
  return table.definition.columnNames.some((name) => foldedName(name) === hiddenRowid);
}

/** SQLite ignores whatever `PRAGMA writable_schema` appends to a definition, but a script does not. */
function isOneStatement({ sql, type }: SchemaEntry): boolean {
  const words = tokensOf(sql).map(({ kind, word }) => (kind === 'semicolon' ? ';' : word));
  if (type !== 'trigger') return !words.includes(';');
  return (
    words.findIndex((word, at) => word === 'END' && words[at - 1] === ';') === words.length - 1
  );
}

function isEmpty(items: Iterable<unknown>): boolean {
  for (const _ of items) return false;
  return true;
}

function pageOneOf(pages: Pages): Buffer {
  const page = Buffer.alloc(pageBytes);
  void pages.copyPages([1], page, 0);
  return page;
}
