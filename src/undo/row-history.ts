import { foldedName } from '../base/sql-names.ts';
import type { RowChange } from '../changes/diff/change.ts';
import { ChangeFinder } from '../changes/diff/change-finder.ts';
import type { Pages } from '../changes/diff/pages.ts';
import type { Recreated } from '../changes/diff/row-changes.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import { AmbiguousIdentities, labelOf } from './ambiguous-identities.ts';
import { tableFilter } from './commit-summary.ts';
import { itemsOf, type Versions } from './page-journal.ts';
import { type CheckedRows, ParentHistory } from './parent-history.ts';
import { RecreatedRows } from './recreated-rows.ts';
import type { Caveat } from './refusal.ts';
import type { RowFile } from './row-file.ts';
import { type Origin, TableHistory } from './table-history.ts';
import { type ForeignKey, foreignKeysOf } from './table-shape.ts';
import {
  cookieOf,
  has,
  isDeclared,
  isEmpty,
  isUndo,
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
  /** Whether a changed parent row counts as replaced unless the log shows that it was updated. */
  readonly isStrict?: boolean;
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
  /** The histories by CREATE TABLE statement, because a table's name can be reused. */
  readonly #tables = new Map<string, TableHistory>();
  /** The tables that are followed at present, by name. */
  #current = new Map<string, TableHistory>();
  /** The foreign keys, each under the names of both its tables. */
  readonly #parents = new Map<string, ParentHistory[]>();
  /** The selected tables before the range. */
  #initial: readonly SchemaEntry[] = [];
  /** The selected kinds of change. None is selected after the range. */
  #kinds: readonly ChangeKind[];
  /** The ids of the commits so far. */
  readonly #ids: string[] = [];
  #origin: Origin = { commit: 0, id: '', isInRange: true, isUndo: false };
  #reuse: Versions['reuse'];
  /** The schema before the current commit, once it has been needed. */
  #schema: readonly SchemaEntry[] | undefined;
  /** The database after the last commit. */
  #latest: Pages | undefined;
  readonly #ambiguous = new AmbiguousIdentities();
  /** The tables in which a selected change has inserted or updated a row. */
  readonly #written = new Set<string>();
  /** Whether the undo keeps any write to the followed tables or their relatives. */
  #hasKept = false;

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
  add(versions: Versions, id: string): void {
    if (this.altered !== undefined) return;
    const commit = this.#ids.push(id);
    this.#origin = { commit, id, isInRange: this.#kinds.length > 0, isUndo: isUndo(versions) };
    this.#reuse = versions.reuse;
    this.#latest = versions.after;
    if (commit === 1) this.#start(versions);
    const cookie = cookieOf(versions.after);
    if (cookie !== this.schemaCookie || !this.#addRows(versions)) this.#addSchemaChange(versions);
    this.schemaCookie = cookie;
  }

  /** Selects nothing in the commits from now on, and follows only these tables through them. */
  endRange(tables: readonly TableHistory[]): void {
    this.#kinds = [];
    for (const history of this.#current.values()) {
      const { name, shadowOf } = history.table;
      if (shadowOf !== undefined && !tables.includes(history)) this.#ambiguous.forget(name);
    }
    this.#current = new Map(tables.map((history) => [history.table.name, history]));
    for (const [name, parents] of this.#parents) {
      const needed = parents.filter(
        ({ key, parent }) => this.#current.has(key.child) || this.#current.has(parent),
      );
      if (needed.length > 0) this.#parents.set(name, needed);
      else this.#parents.delete(name);
    }
  }

  /** Whether a followed table is a child or a parent. */
  get hasForeignKeys(): boolean {
    return this.#parents.size > 0;
  }

  /**
   * Says where the undo relies on identities that the log does not record, if it does.
   * @param runsLater whether children can be written that the history will never see
   */
  caveat(runsLater: boolean): Caveat | undefined {
    const matters = this.#hasKept || (runsLater && this.hasForeignKeys);
    if (!matters || this.#ambiguous.caveat === undefined) return undefined;
    for (const parent of new Set([...this.#parents.values()].flat())) {
      for (const label of parent.ambiguousParents(this.#current.get(parent.key.child))) {
        this.#ambiguous.addRow(`the children of ${label}`);
      }
    }
    return this.#ambiguous.caveat;
  }

  /** Whether the undo gives any child row a reference back. */
  get restoresChildren(): boolean {
    return [...this.#parents.values()].flat().some((history) => {
      const children = this.#current.get(history.key.child);
      return children !== undefined && !history.restoredKeys(children).next().done;
    });
  }

  /** Returns the rows on one side of a foreign key that a printed script must compare, if any. */
  checked(side: 'parents' | 'children', key: ForeignKey): CheckedRows | undefined {
    this.check();
    const [history, pages] = [this.#historyOf(key), this.#latest];
    if (history === undefined || pages === undefined) return undefined;
    this.#schema ??= schemaOf(pages, this.#deps.queries);
    const [parent, child] = [tableIn(this.#schema, key.parent), tableIn(this.#schema, key.child)];
    if (side === 'children') return child && history.checkedChildren(child, pages);
    const children = this.#current.get(key.child);
    if (!this.#deps.isStrict) return undefined;
    return parent && children && history.checkedParents(parent, pages, children);
  }

  /** Returns false for a foreign key that is newer than the range, or has been renamed since. */
  follows(key: ForeignKey): boolean {
    return this.#historyOf(key) !== undefined;
  }

  /** Brings the tables' conflicts up to date with the commits that have been added. */
  check(): void {
    const idOf = (commit: number): string => this.#ids[commit - 1] ?? '';
    for (const table of this.#current.values()) table.check();
    for (const parent of [...this.#parents.values()].flat()) {
      parent.check(this.#current.get(parent.parent), this.#current.get(parent.key.child), idOf);
    }
  }

  #historyOf({ child, from, parent }: ForeignKey): ParentHistory | undefined {
    return this.#parents
      .get(child)
      ?.find(
        ({ key }) => key.child === child && key.parent === parent && `${key.from}` === `${from}`,
      );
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

  /** Returns false if `PRAGMA writable_schema` has changed a table, which precedes any rows. */
  #addRows(versions: Versions): boolean {
    const { after, before } = versions;
    const recreated = new RecreatedRows(
      versions,
      () => (this.#schema ??= schemaOf(before, this.#deps.queries)),
    );
    const recreatedIn = (table: string): Recreated | undefined => {
      this.#addWriteTo(table);
      return this.#current.has(table) || this.#parents.has(table) ? recreated.of(table) : undefined;
    };
    const changes = this.#finder.between(before, after, recreated.pages, undefined, recreatedIn);
    for (const change of itemsOf(changes)) {
      if ('key' in change) this.#addChange(change, change.op);
      else if ('type' in change && change.type === 'table') return false;
    }
    return true;
  }

  #addSchemaChange(versions: Versions): void {
    const diff = new VersionDiff(versions, this.#deps.queries);
    const { isInRange } = this.#origin;
    this.#schema = diff.after;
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
      if (!isEmpty(diff.changesOf(table))) this.#addWriteTo(table.name);
      for (const change of diff.changesOf(table)) this.#addChange(change, change.op);
    } else if (table.definition.key.length === 0) {
      this.#current.get(table.name)?.renumber(diff);
      this.renumberings++;
    }
  }

  #addWhole(rows: Iterable<RowChange>, kind: 'create' | 'drop'): void {
    for (const row of rows) {
      const change: RowChange =
        kind === 'create' ? row : { ...row, op: 'delete', old: row.new, new: undefined };
      this.#addChange(change, kind);
    }
  }

  #addChange(change: RowChange, kind: ChangeKind): void {
    const { isReplacement, op, table } = change;
    const [history, parents] = [this.#current.get(table), this.#parents.get(table)];
    // A replacement also counts as an update, so `--kind update` does not depend on a reuse note.
    const isSelected =
      history !== undefined &&
      this.#kinds.some((wanted) => wanted === kind || (isReplacement && wanted === 'update'));
    const parts = this.#presumesReplaced(change) ? halvesOf(change) : [change];
    if (isSelected) {
      for (const part of parts) history.select(part, this.#origin.commit);
      if (op !== 'delete') this.#written.add(table);
    } else if (history?.keep(change, this.#origin) && op === 'update' && this.#isAmbiguous(table)) {
      this.#ambiguous.addRow(labelOf(change));
    }
    if (op === 'update' && this.#isAmbiguous(table)) {
      this.#ambiguous.addCommit(this.#origin.id, table);
      for (const parent of parents ?? []) parent.markAmbiguous(change, isSelected);
    }
    this.#hasKept ||= !isSelected && (history ?? parents) !== undefined;
    for (const parent of parents ?? []) {
      for (const part of parts) parent.add(part, this.#origin, isSelected);
    }
    this.#deps.onChange?.();
  }

  /** REPLACE and UPDATE can write the same pages, so only a reuse note tells them apart. */
  #presumesReplaced({ op, table }: RowChange): boolean {
    if (!this.#deps.isStrict || this.#reuse || op !== 'update') return false;
    return (this.#parents.get(table) ?? []).some(({ parent }) => parent === table);
  }

  /** A kept write to a table's pages may recreate a row without changing any value. */
  #addWriteTo(table: string): void {
    if ((this.#origin.isInRange && this.#current.has(table)) || !this.#isAmbiguous(table)) return;
    this.#hasKept = true;
    this.#ambiguous.addCommit(this.#origin.id, table);
  }

  /** Returns whether the current commit may have recreated rows that matter, without telling which. */
  #isAmbiguous(table: string): boolean {
    const isShadow = this.#current.get(table)?.table.shadowOf !== undefined;
    if (this.#reuse && !(isShadow && this.#reuse.some(({ name }) => name === table))) return false;
    const isParent = ({ key, parent }: ParentHistory): boolean =>
      parent === table && this.#current.has(key.child);
    return this.#written.has(table) || (this.#parents.get(table) ?? []).some(isParent);
  }
}

function halvesOf(update: RowChange): RowChange[] {
  return [
    { ...update, op: 'delete', new: undefined },
    { ...update, op: 'insert', old: undefined },
  ];
}
