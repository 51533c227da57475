import { foldedName } from '../base/sql-names.ts';
import { tokensOf } from '../base/sql-tokens.ts';
import { mentions } from '../base/table-text.ts';
import { alterationOf } from '../changes/diff/alteration.ts';
import { isSameValue, type RowChange } from '../changes/diff/change.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import type { Engine } from '../sql/engine.ts';
import { noRows, tableFilter } from './commit-summary.ts';
import { type IndexPlan, planIndex } from './full-text/index-plan.ts';
import { OldOrphans } from './old-orphans.ts';
import type { Versions } from './page-journal.ts';
import { type Caveat, Refusal } from './refusal.ts';
import { type ChangeKind, changeKinds, type RowHistory } from './row-history.ts';
import type { NetChange } from './table-history.ts';
import type { TableReversal } from './table-reversal.ts';
import {
  foreignKeysOf,
  fullTextOf,
  isFullText,
  locatedByKey,
  mayBeUnique,
  shapeOf,
  type TableShape,
} from './table-shape.ts';
import { has, headerFieldOf, isDeclared, isEmpty, tableIn, VersionDiff } from './version-diff.ts';
import { VersionSql } from './version-sql.ts';

/** Everything that an undo does. */
export interface Reversal {
  /** The live schema on which this plan depends. */
  readonly live: readonly SchemaEntry[];
  /** The objects that the commit created, and those that it dropped. */
  readonly toDrop: readonly SchemaEntry[];
  readonly toCreate: readonly SchemaEntry[];
  readonly tables: readonly TableReversal[];
  /** The full-text indexes that the undo keeps equal to their tables. */
  readonly indexes: readonly IndexPlan[];
  /** The indexes that may not match the rows afterwards. */
  readonly caveats: readonly Caveat[];
  /** The violations of foreign keys that are older than the range, and that the undo may bring back. */
  readonly orphans: readonly OldOrphans[];
  /** The AUTOINCREMENT counters to raise. None is ever lowered, because ids must not be reused. */
  readonly counters: readonly (readonly [table: string, value: bigint])[];
  readonly history: RowHistory;
  /** False if the live rows alone reveal every conflict. */
  readonly needsLaterCommits: boolean;
}

/** The offsets of the header fields that applications set. */
const headerFields = { user_version: 60, application_id: 68 };

/**
 * Plans the reversal of a range in a database with the schema `live`. It reads no live rows, because
 * only the transaction itself can check those.
 * @param versions the two ends of the range, which determine the changes to the schema
 * @param history has been given the range's commits, and is ready for the later ones afterwards
 * @param engine returns the SQLite that reads the version before the range
 * @throws Refusal
 */
export function planReversal(
  versions: Versions,
  history: RowHistory,
  live: readonly SchemaEntry[],
  queries: SchemaQueries,
  engine: () => Engine,
): Reversal {
  const { selection } = history;
  if (versions.dropsDatabase) throw new Refusal('it dropped the database', selection.tables ?? []);
  const sql = new VersionSql(engine, versions.before);
  let plan: ReturnType<Planner['plan']>;
  try {
    plan = new Planner(versions, history, live, queries).plan(sql);
  } finally {
    sql.close();
  }
  for (const [field, at] of Object.entries(headerFields)) {
    const isSelected = selection.tables === undefined && selection.kinds === undefined;
    if (isSelected && headerFieldOf(versions.before, at) !== headerFieldOf(versions.after, at)) {
      throw new Refusal(
        `it changed PRAGMA ${field}`,
        plan.tables.map(({ shape }) => shape.name),
      );
    }
  }
  const [caveat] = plan.caveats;
  if (caveat && [plan.tables, plan.toCreate, plan.toDrop, plan.indexes].flat().length === 0)
    throw new Refusal(`${caveat.cause}. There are no rows to restore, so fill it again`, []);
  history.endRange(plan.tables.map((table) => table.history));
  const needsLaterCommits =
    history.hasForeignKeys ||
    plan.tables.some(({ counts, shape }) => shape.isKeyless || counts.insert + counts.update > 0);
  return { ...plan, live, history, needsLaterCommits };
}

class Planner {
  readonly #diff: VersionDiff;
  readonly #history: RowHistory;
  readonly #before: readonly SchemaEntry[];
  readonly #after: readonly SchemaEntry[];
  readonly #live: readonly SchemaEntry[];
  readonly #kinds: readonly ChangeKind[];
  readonly #isNamed: (table: string) => boolean;
  readonly #queries: SchemaQueries;

  constructor(
    versions: Versions,
    history: RowHistory,
    live: readonly SchemaEntry[],
    queries: SchemaQueries,
  ) {
    const { kinds = changeKinds, tables } = history.selection;
    this.#diff = new VersionDiff(versions, queries);
    this.#history = history;
    this.#before = this.#diff.before;
    this.#after = this.#diff.after;
    this.#live = live;
    this.#kinds = kinds;
    this.#isNamed = tableFilter(tables);
    this.#queries = queries;
  }

  plan(sql: VersionSql): Omit<Reversal, 'live' | 'history' | 'needsLaterCommits'> {
    const [dropped, created] = [
      this.#selected(this.#before, this.#after, 'drop'),
      this.#selected(this.#after, this.#before, 'create'),
    ];
    const { altered } = this.#history;
    if (altered !== undefined) throw new Refusal(`it altered the table ${altered}`, [altered]);
    const kept = this.#after.filter(
      (entry) =>
        isDeclared(entry) && !created.includes(entry) && (entry.hasRows || this.#isKept(entry)),
    );
    const candidates = [...kept, ...dropped, ...created].filter(({ type }) => type === 'table');
    const ordinary = candidates
      .filter(({ isVirtual, name }) => !isVirtual && this.#isNamed(name))
      .flatMap((table) => this.#reversalOf(table, shapeOf(this.#extended(table)), table));
    const virtual = candidates
      .filter(({ isVirtual }) => isVirtual)
      .flatMap((table) => this.#virtualReversalOf(table, ordinary));
    const changed = [...ordinary, ...virtual];
    this.#checkLiveSchema(dropped, created, changed);
    const remaining = [...this.#live.filter((entry) => !has(created, entry)), ...dropped];
    const context = {
      before: this.#before,
      live: this.#live,
      remaining,
      tables: changed,
      wasWritten: (table: SchemaEntry) => this.#wasWritten(table, ordinary),
      sql,
    };
    const plans = remaining.flatMap((one) => (one.isVirtual && planIndex(one, context)) || []);
    const indexes = plans.filter((plan) => 'index' in plan);
    // A mirror gets its text from its table.
    const tables = numbered(
      changed.filter(({ shape }) => !indexes.some(({ index }) => index.name === shape.name)),
    );
    return {
      toDrop: created,
      toCreate: dropped,
      tables,
      indexes,
      caveats: plans.filter((plan) => 'cause' in plan),
      orphans: this.#orphans(ordinary, sql),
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
    const altered = found
      .filter(({ name, type }) => type === 'table' && tableIn(other, name))
      .map(({ name }) => name);
    if (altered.length > 0) throw new Refusal(`it altered the table ${altered[0]}`, altered);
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

  /** Reads the differences between the two ends in a table that stores rows. */
  #changesOf(name: string): Iterable<RowChange> {
    const table = tableIn(this.#after, name) ?? tableIn(this.#before, name);
    return table === undefined ? [] : this.#diff.changesOf(table);
  }

  /** @param stored the table that stores the rows of `table` */
  #reversalOf(table: SchemaEntry, shape: TableShape, stored: SchemaEntry): TableReversal[] {
    const history = this.#history.of(stored);
    const live = this.#extended(stored);
    const later = live.definition.columns.slice(stored.definition.columns.length);
    // ADD COLUMN gives its default to every row, and would have given it to these too.
    const filled = (row: RowChange['old']): RowChange['old'] =>
      row && [...row, ...later.map(({ defaultValue }) => defaultValue)];
    function* changes(): Generator<NetChange> {
      for (const change of history.changes()) {
        yield later.length === 0
          ? change
          : { ...change, old: filled(change.old), new: filled(change.new) };
      }
    }
    const columns = live.definition.columnNames.map(foldedName);
    const counts = noRows();
    let replacedCount = 0;
    const zeros = new Set<number>();
    let untouched: Set<string> | undefined;
    // A row has no key if its primary key holds a NULL.
    let hasKeys = table.hasRows;
    for (const change of changes()) {
      counts[change.op]++;
      if (change.isReplacement && change.op === 'insert') replacedCount++;
      hasKeys &&= !change.key.includes(null);
      untouched ??= new Set(columns);
      for (const [at, value] of change.new?.entries() ?? []) {
        if (value === 0) zeros.add(at);
        if (change.old === undefined || isSameValue(value, change.old[at])) continue;
        untouched.delete(columns[at] ?? '');
      }
    }
    if (untouched === undefined) return [];
    if (table.hasRows && hidesRowid(live, shape)) {
      throw new Refusal(`the columns of ${table.name} hide its rowid`, [table.name]);
    }
    const laterColumns = later.map(({ name }) => name);
    const schema = [...this.#before, ...this.#after, ...this.#live];
    const located = hasKeys ? locatedByKey(shape, stored, schema, this.#queries) : shape;
    const updated = columns.filter((name) => !untouched.has(name));
    const updatesInPlace =
      table.hasRows && updated.length > 0 && !mayBeUnique(updated, live, schema);
    return [
      {
        shape: located,
        counts,
        replacedCount,
        history,
        firstId: 0,
        laterColumns,
        untouched,
        updatesInPlace,
        zeros,
        changes,
      },
    ];
  }

  /**
   * A virtual table's shadow tables cannot be reversed row by row, because later writes reorganize
   * them. A full-text table that holds its own text is therefore changed through SQL, like an
   * ordinary one. An index that is derived from a table is left to `planIndex`.
   */
  #virtualReversalOf(table: SchemaEntry, ordinary: readonly TableReversal[]): TableReversal[] {
    const { name } = table;
    if (!this.#wasWritten(table, ordinary)) return [];
    const fullText = fullTextOf(table);
    const refusal = (reason: string): Refusal =>
      new Refusal(`it changed ${name}, ${reason}`, [
        name,
        ...ordinary.map(({ shape }) => shape.name),
      ]);
    const isDerived = isFullText(table) && this.#isKept(table) && this.#isFed(name, ordinary);
    if (isDerived && (fullText === undefined || fullText.content === '')) return [];
    if (fullText === undefined) throw refusal('a virtual table other than FTS5');
    const { content, shape } = fullText;
    if (content === '') throw refusal('a contentless full-text table');
    for (const { key } of this.#changesOf(`${name}_config`)) {
      if (key[0] !== 'version' && has(this.#before, table)) throw refusal('with its options');
    }
    if (content !== undefined) return [];
    const text = tableIn([...this.#after, ...this.#before], `${name}_content`);
    if (text?.definition.columns.length !== shape.columns.length + 1) {
      throw refusal('a full-text table with locales');
    }
    return this.#reversalOf(table, shape, text);
  }

  /** A virtual table is selected together with the tables whose triggers write to it. */
  #wasWritten({ name: owner }: SchemaEntry, ordinary: readonly TableReversal[]): boolean {
    if (!(this.#isNamed(owner) || this.#isFed(owner, ordinary))) return false;
    return [...this.#before, ...this.#after].some(
      ({ name, shadowOf }) => shadowOf === owner && !isEmpty(this.#changesOf(name)),
    );
  }

  /** Returns whether a trigger on one of these tables names the virtual table. */
  #isFed(name: string, tables: readonly TableReversal[]): boolean {
    return [...this.#before, ...this.#live].some(
      (entry) =>
        entry.type === 'trigger' &&
        tables.some(({ shape }) => isOn(entry, shape.name)) &&
        refersTo(entry, name),
    );
  }

  /** Looks only at the foreign keys whose children the undo restores, or whose parents it removes. */
  #orphans(tables: readonly TableReversal[], before: VersionSql): OldOrphans[] {
    const changes = (table: string, op: 'insert' | 'delete', columns: readonly string[]): boolean =>
      tables.some(({ counts, shape, untouched }) => {
        if (foldedName(shape.name) !== foldedName(table)) return false;
        const stored = shape.columns.map(({ name }) => foldedName(name));
        const isKept = (column: string): boolean =>
          stored.includes(column) && untouched.has(column);
        return counts[op] > 0 || (counts.update > 0 && !columns.map(foldedName).every(isKept));
      });
    return foreignKeysOf(this.#before.filter(({ hasRows }) => hasRows)).flatMap((key, at) => {
      const child = tableIn(this.#before, key.child);
      const matters =
        changes(key.child, 'delete', key.from) || changes(key.parent, 'insert', key.to ?? []);
      return (
        (matters && child && OldOrphans.find(key, child, before, this.#history.file, at)) || []
      );
    });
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
      throw new Refusal(`the ${changed.type} ${changed.name} has been altered or dropped since`, [
        changed.table,
      ]);
    }
    const remaining = this.#live.filter((entry) => !has(created, entry));
    for (const { name, table, type } of dropped) {
      const isNamesake = (entry: SchemaEntry): boolean =>
        foldedName(entry.name) === foldedName(name) &&
        (entry.type === 'trigger') === (type === 'trigger');
      if (remaining.some(isNamesake))
        throw new Refusal(`the name ${name} is in use again`, [table]);
    }
    const later = remaining.filter((entry) => !has(this.#after, entry));
    for (const { name, type } of created) {
      const user = type !== 'index' && later.find((entry) => refersTo(entry, name));
      if (user)
        throw new Refusal(
          `the later ${user.type} ${user.name} refers to ${name}`,
          tables.map(({ shape }) => shape.name),
        );
    }
    const triggers = remaining.filter(({ type }) => type === 'trigger');
    const crafted = [...dropped, ...triggers].find((entry) => !isOneStatement(entry));
    if (crafted !== undefined) {
      throw new Refusal(`the definition of ${crafted.name} holds more than one statement`, [
        crafted.table,
      ]);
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

/** Gives the changes of all tables consecutive ids. */
function numbered(tables: readonly TableReversal[]): TableReversal[] {
  let nextId = 1;
  return tables.map((table) => {
    const firstId = nextId;
    nextId += table.history.idLimit;
    return { ...table, firstId };
  });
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
