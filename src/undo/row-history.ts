import { foldedName } from '../base/sql-tokens.ts';
import type { RowChange } from '../changes/diff/change.ts';
import { ChangeFinder } from '../changes/diff/change-finder.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import { tableFilter } from './commit-summary.ts';
import { itemsOf, type Versions } from './page-journal.ts';
import { ParentHistory } from './parent-history.ts';
import { RecreatedRows } from './recreated-rows.ts';
import type { RowFile } from './row-file.ts';
import { TableHistory } from './table-history.ts';
import { foreignKeysOf } from './table-shape.ts';
import {
  cookieOf,
  has,
  isDeclared,
  rowsOf,
  schemaOf,
  tableIn,
  VersionDiff,
} from './version-diff.ts';

/** The kinds of change. The rows of a created or dropped table go with the table. */
export const changeKinds = ['insert', 'update', 'delete', 'create', 'drop'] as const;
export type ChangeKind = (typeof changeKinds)[number];

/** The part of a range to reverse. A list that is undefined selects everything. */
export interface Selection {
  readonly tables: readonly string[] | undefined;
  readonly kinds: readonly ChangeKind[] | undefined;
}

export interface RowHistoryDependencies {
  readonly selection: Selection;
  readonly queries: SchemaQueries;
  readonly file: RowFile;
  /** Called for each change that is read. */
  readonly onChange?: () => void;
}

/** Follows the selected rows commit by commit: first through a range, and then to the present. */
export class RowHistory {
  readonly selection: Selection;
  readonly file: RowFile;
  /** A selected table that the range has altered. If there is one, the history is incomplete. */
  altered: string | undefined;
  /** The schema cookie after the last commit. As long as it is current, no VACUUM has run since. */
  schemaCookie = 0;
  /** How often the followed rows have been given new rowids. */
  renumberings = 0;
  readonly #deps: RowHistoryDependencies;
  readonly #isNamed: (table: string) => boolean;
  readonly #finder: ChangeFinder;
  /** By CREATE TABLE statement, because a name can stand for several tables in turn. */
  readonly #tables = new Map<string, TableHistory>();
  /** The tables that are followed at present, by name. */
  #current = new Map<string, TableHistory>();
  /** The foreign keys, each under the names of both its tables. */
  readonly #parents = new Map<string, ParentHistory[]>();
  /** The selected tables before the range. */
  #initial: readonly SchemaEntry[] = [];
  /** Empty after the range. */
  #kinds: readonly ChangeKind[];
  #commit = 0;
  /** The schema after the current commit, once it has been needed. */
  #schema: readonly SchemaEntry[] | undefined;
  /** The rows that the current commit has recreated, by table. */
  #recreated = new Map<string, RecreatedRows>();

  constructor(deps: RowHistoryDependencies) {
    this.#deps = deps;
    this.selection = deps.selection;
    this.file = deps.file;
    this.#kinds = deps.selection.kinds ?? changeKinds;
    this.#isNamed = tableFilter(deps.selection.tables);
    this.#finder = new ChangeFinder(deps.queries);
  }

  of(table: SchemaEntry): TableHistory {
    const history = this.#tables.get(table.sql) ?? new TableHistory(table, this.file);
    this.#tables.set(table.sql, history);
    return history;
  }

  /** Adds the next commit. */
  add(versions: Versions): void {
    if (this.altered !== undefined) return;
    if (++this.#commit === 1) this.#start(versions);
    const cookie = cookieOf(versions.after);
    if (cookie !== this.schemaCookie) this.#schema = undefined;
    this.#addRecreated(versions);
    if (cookie !== this.schemaCookie || !this.#addRows(versions)) this.#addSchemaChange(versions);
    this.schemaCookie = cookie;
  }

  /** Selects nothing in the commits from now on, and follows only these tables through them. */
  endRange(tables: readonly TableHistory[]): void {
    this.#kinds = [];
    this.#current = new Map(tables.map((history) => [history.table.name, history]));
    for (const [name, parents] of this.#parents) {
      const needed = parents.filter(
        ({ key, parent }) => this.#current.has(key.child) || this.#current.has(parent),
      );
      if (needed.length > 0) this.#parents.set(name, needed);
      else this.#parents.delete(name);
    }
  }

  /** Whether a followed table has a foreign key. */
  get hasParents(): boolean {
    return [...this.#parents.values()].flat().some(({ key }) => this.#current.has(key.child));
  }

  /** Brings the tables' conflicts up to date with the changes to their parents. */
  checkParents(): void {
    for (const parent of [...this.#parents.values()].flat()) {
      parent.check(this.#current.get(parent.parent), this.#current.get(parent.key.child));
    }
  }

  #start({ before }: Versions): void {
    const schema = schemaOf(before, this.#deps.queries);
    this.schemaCookie = cookieOf(before);
    this.#initial = this.#selectedIn(schema).filter(isDeclared);
    this.#follow(schema);
    for (const key of foreignKeysOf(schema.filter(({ hasRows }) => hasRows))) {
      const [parent, child] = [tableIn(schema, key.parent), tableIn(schema, key.child)];
      if (!parent?.hasRows || !child || ![key.parent, key.child].some(this.#isNamed)) continue;
      const history = new ParentHistory(key, parent, child, this.file);
      for (const name of new Set([parent.name, child.name])) {
        this.#parents.set(name, [...(this.#parents.get(name) ?? []), history]);
      }
    }
  }

  /** Includes the text of every full-text table, because the triggers of any table may write it. */
  #selectedIn(schema: readonly SchemaEntry[]): SchemaEntry[] {
    const isText = ({ name, shadowOf }: SchemaEntry): boolean =>
      shadowOf !== undefined && foldedName(name).endsWith('_content');
    return schema.filter(
      (table) => table.hasRows && (isDeclared(table) ? this.#isNamed(table.name) : isText(table)),
    );
  }

  #follow(schema: readonly SchemaEntry[]): void {
    this.#current = new Map(this.#selectedIn(schema).map((table) => [table.name, this.of(table)]));
  }

  /** A row that is recreated with the same values is not among the commit's changes. */
  #addRecreated(versions: Versions): void {
    this.#recreated = RecreatedRows.of(
      versions,
      () => (this.#schema ??= schemaOf(versions.after, this.#deps.queries)),
    );
    for (const [name, rows] of this.#recreated) {
      const kinds: ChangeKind[] = rows.onlyReplaces ? ['update'] : ['delete', 'insert'];
      if (kinds.every((kind) => this.#kinds.includes(kind))) continue;
      this.#current.get(name)?.keepRecreated(rows);
    }
  }

  /** Returns false if `PRAGMA writable_schema` has changed a table, which precedes any rows. */
  #addRows({ after, before, changed }: Versions): boolean {
    for (const change of itemsOf(this.#finder.between(before, after, changed))) {
      if ('key' in change) this.#addRow(change, false);
      else if ('type' in change && change.type === 'table') return false;
    }
    return true;
  }

  #addSchemaChange(versions: Versions): void {
    const diff = new VersionDiff(versions, this.#deps.queries);
    const isInRange = this.#kinds.length > 0;
    const isAltered = ({ name, sql }: SchemaEntry): boolean =>
      (tableIn(diff.after, name)?.sql ?? sql) !== sql;
    if (isInRange) this.altered = this.#initial.find(isAltered)?.name;
    if (this.altered !== undefined) return;
    for (const { table } of this.#current.values()) {
      if (!isInRange || has(diff.after, table)) this.#addTable(diff, table);
      else this.#addWhole(rowsOf(versions.before, tableIn(diff.before, table.name)), 'drop');
    }
    for (const table of diff.after.filter(({ hasRows }) => hasRows)) {
      const isOnlyRelated = this.#parents.has(table.name) && !this.#current.has(table.name);
      if (isOnlyRelated && has(diff.before, table)) this.#addTable(diff, table);
    }
    if (!isInRange) return;
    this.#follow(diff.after);
    for (const table of this.#selectedIn(diff.after)) {
      if (!has(diff.before, table)) this.#addWhole(rowsOf(versions.after, table), 'create');
    }
  }

  #addTable(diff: VersionDiff, table: SchemaEntry): void {
    if (!diff.isRenumbered(table)) {
      for (const change of diff.changesOf(table)) this.#addRow(change, diff.isUndo);
    } else if (table.definition.key.length === 0) {
      this.#current.get(table.name)?.renumber(diff);
      this.renumberings++;
    }
  }

  #addWhole(rows: Iterable<RowChange>, kind: 'create' | 'drop'): void {
    for (const row of rows) {
      const change: RowChange =
        kind === 'create' ? row : { ...row, op: 'delete', old: row.new, new: undefined };
      this.#addChange(change, kind, false);
    }
  }

  #addRow(change: RowChange, isUndo: boolean): void {
    // A REPLACE is reversed as an update, but as a later write it may have made a different row.
    const isKept = this.#kinds.length === 0 || !this.#current.has(change.table);
    const parts = this.#recreated.get(change.table)?.split(change, isKept) ?? [change];
    for (const part of parts) this.#addChange(part, part.op, isUndo, parts.length > 1);
  }

  #addChange(change: RowChange, kind: ChangeKind, isUndo: boolean, isSplit = false): void {
    const history = this.#current.get(change.table);
    const isSelected = history !== undefined && this.#kinds.includes(kind);
    if (isSelected) history.select(change, this.#commit);
    else history?.keep(change, isUndo);
    for (const parent of this.#parents.get(change.table) ?? []) {
      parent.add(change, this.#commit, !isSelected && !isUndo, isSplit);
    }
    this.#deps.onChange?.();
  }
}
