import { foldedName, quotedName, quotedText } from '../base/sql-names.ts';
import { isSameValue, type SqlValue } from '../changes/diff/change.ts';
import type { OldOrphans } from './old-orphans.ts';
import { sameRowAlias } from './recording/reuse-note.ts';
import { type NetChange, reasons } from './table-history.ts';
import type { TableReversal } from './table-reversal.ts';
import { type ForeignKey, hasParent, type TableShape } from './table-shape.ts';
import type { Upload } from './upload.ts';

type Column = TableShape['columns'][number];

/** A row that has lost its rowid to VACUUM is named by the start of its values. */
const shownColumns = 4;
const shownLength = 120;

/**
 * The temporary table in which the checks record their findings. A row with an `id` is a conflict.
 * A row without one proves that a check has run.
 */
export const findings = 'temp.dqlited_undo_findings';

/**
 * The phases that find conflicts. A conflict found before its row is written can be skipped at once.
 * After any other conflict, the transaction must start over without that row.
 */
export const phase = { beforeWrite: 0, constraint: 1, move: 2, foreignKey: 3 } as const;

/** The expression that numbers the rows of the findings `f`. A replacement counts as one row. */
export const foundRow = '(f.id + 1) / 2';

const otherHalf = quotedText(reasons.half);

/** The temporary table of the changes that must be skipped together. See `Link`. */
export const links = 'temp.dqlited_undo_links';

/**
 * The SQL that reverses the changes to one table. It first copies them into a temporary table:
 *
 *   id       numbers the changes of all tables
 *   op       what the commit did: insert, update or delete
 *   mask     a character per column: 1 if the commit changed it, k if it is part of the key, or 0
 *   r        the hidden rowid, if there is one
 *   k0…      the values that locate the row: its primary key or its rowid, which a deleted row may
 *            have lost to VACUUM
 *   o0…      the values before the commit
 *   n0…      the values after it
 *
 * These columns have no type, so they store every value unchanged. An update of a unique column is
 * reversed by deleting the row and inserting it again, so that rows can swap their values.
 */
export class StagedTable {
  readonly reversal: TableReversal;
  /** The temporary tables that these statements create. */
  readonly temporaries: string[];
  readonly #main: string;
  readonly #changes: string;
  /** The changes without a conflict, with the complete values of the rows to insert. */
  readonly #ready: string;
  /** Whether updated rows are deleted and inserted again, for which `#ready` must be a table. */
  readonly #reinserts: boolean;
  readonly #keys: readonly string[];
  /** The condition that the live row `t` is the one that the change `s` refers to. */
  readonly #isSameRow: string;

  constructor(reversal: TableReversal, number: number) {
    const { locator, name } = reversal.shape;
    this.reversal = reversal;
    this.#main = `main.${quotedName(name)}`;
    this.#changes = `temp.dqlited_undo_changes_${number}`;
    this.#reinserts = reversal.counts.update > 0 && !reversal.updatesInPlace;
    this.#ready = this.#reinserts
      ? `temp.dqlited_undo_ready_${number}`
      : `(SELECT * FROM ${this.#changes} s WHERE ${isUndisputed})`;
    this.temporaries = this.#reinserts ? [this.#changes, this.#ready] : [this.#changes];
    this.#keys = locator.map(({ collation }, at) =>
      collation === undefined ? `s.k${at}` : `s.k${at} COLLATE ${quotedName(collation)}`,
    );
    this.#isSameRow = locator
      .map((column, at) => `t.${quotedName(column.name)} = ${this.#keys[at]}`)
      .join(' AND ');
  }

  get count(): number {
    const { counts } = this.reversal;
    return counts.insert + counts.update + counts.delete;
  }

  /** The condition that the upload is complete. */
  get isStaged(): string {
    return `(SELECT count(*) FROM ${this.#changes}) = ${this.count}`;
  }

  /** Leaves out the columns that would be NULL in every row. */
  get upload(): Upload {
    const { changes, counts, shape } = this.reversal;
    const { columns, hiddenRowid, locator } = shape;
    const all = [
      ...['id', 'op', 'mask'].map((name) => ({ name, isUsed: true })),
      { name: 'r', isUsed: hiddenRowid !== undefined },
      ...locator.map((_, at) => ({ name: `k${at}`, isUsed: true })),
      ...columns.map((one, at) => ({
        name: `o${at}`,
        isUsed: counts.delete > 0 || this.#isUpdated(one),
      })),
      ...columns.map((one, at) => ({ name: `n${at}`, isUsed: this.#isCompared(one) })),
    ];
    const namesOf = (wanted: boolean): string[] =>
      all.slice(1).flatMap(({ isUsed, name }) => (isUsed === wanted ? [name] : []));
    const valuesOf = (change: NetChange): SqlValue[] =>
      this.#valuesOf(change).filter((_, at) => all[at]?.isUsed);
    function* rows(): Generator<SqlValue[]> {
      for (const change of changes()) yield valuesOf(change);
    }
    return { table: this.#changes, columns: namesOf(true), emptyColumns: namesOf(false), rows };
  }

  #isUpdated({ name }: Column): boolean {
    return !this.reversal.untouched.has(foldedName(name));
  }

  /** Returns whether any change needs this column of its live row to be unchanged. */
  #isCompared(column: Column): boolean {
    const { counts, shape } = this.reversal;
    const identifies = column.isKey || shape.isKeyless;
    return counts.insert > 0 || this.#isUpdated(column) || (counts.update > 0 && identifies);
  }

  /** Finds the rows that have changed since the commit. */
  compare(schemaCookie: number, hasMath: boolean): string[] {
    const checks = this.#changed(schemaCookie, hasMath).map(({ reason, source }) =>
      finding(reason, phase.beforeWrite, source),
    );
    return [...this.#assignRowids(), ...checks, ...this.#findOtherHalves()];
  }

  /** The queries for the `id` and `reason` of the conflicts that show without any write. */
  preview(schemaCookie: number, hasMath: boolean, findsReused: boolean): string[] {
    const { counts } = this.reversal;
    const checks = this.#changed(schemaCookie, hasMath);
    // Removing an inserted row may free an id.
    if (findsReused && counts.delete > 0 && counts.insert === 0) {
      const source = `${this.#changes} s CROSS JOIN ${this.#main} t ON ${this.#isSameRow} WHERE s.op = 'delete' AND ${isUndisputed}`;
      checks.push({ reason: `'${reasons.reused}'`, source });
    }
    const known = `SELECT f.id, f.reason FROM ${findings} f CROSS JOIN ${this.#changes} s ON s.id = f.id`;
    return [known, ...checks.map(({ reason, source }) => `SELECT s.id, ${reason} FROM ${source}`)];
  }

  #changed(schemaCookie: number, hasMath: boolean): { reason: string; source: string }[] {
    const { columns, isKeyless, locator } = this.reversal.shape;
    const { counts, zeros } = this.reversal;
    if (counts.insert + counts.update === 0) return [];
    // VACUUM may have given the rowid to another row, which only the other columns can reveal.
    const mayBeRenumbered = `(SELECT schema_version FROM pragma_schema_version) <> ${schemaCookie}`;
    const differences = columns.flatMap((column, at) => {
      if (!this.#isCompared(column)) return [];
      const matters = `substr(s.mask, ${at + 1}, 1) <> '0'`;
      const same = this.#isSame(`s.n${at}`, column.name, hasMath && zeros.has(column.at));
      const differs = `(${isKeyless ? `(${matters} OR ${mayBeRenumbered})` : matters} AND NOT ${same})`;
      return { differs, named: `(${quotedText(column.name)}, ${differs})` };
    });
    const isGone = `t.${quotedName(locator[0]?.name ?? '')} IS NULL`;
    const source = `${this.#changes} s LEFT JOIN ${this.#main} t ON ${this.#isSameRow}
  WHERE s.op <> 'delete' AND ${isUndisputed} AND (${isGone} OR 1 IN (\n    ${differences.map(({ differs }) => differs).join(',\n    ')}))`;
    const names = `SELECT group_concat(column1, ', ') FROM (VALUES\n    ${differences.map(({ named }) => named).join(',\n    ')}) WHERE column2`;
    const changed = `'${reasons.changed}, in ' || (${names})`;
    return [{ reason: `iif(${isGone}, '${reasons.deleted}', ${changed})`, source }];
  }

  /** Works out the rows to insert. It must follow `compare`. */
  prepare(): string[] {
    if (!this.#reinserts) return [];
    const { columns, hiddenRowid, locator } = this.reversal.shape;
    const restored = columns.map((column, at) => `${restoredValue(column, at)} AS o${at}`);
    // An updated row keeps the rowid that it has now.
    const rowid = hiddenRowid === undefined ? 'NULL' : `coalesce(t.${hiddenRowid}, s.r)`;
    return [
      `CREATE TABLE ${this.#ready} AS
  SELECT s.id, s.op, s.mask, ${rowid} AS r, ${locator.map((_, at) => `s.k${at}`).join(', ')},\n    ${restored.join(',\n    ')}
  FROM ${this.#changes} s LEFT JOIN ${this.#main} t ON s.op = 'update' AND ${this.#isSameRow} WHERE ${isUndisputed}`,
    ];
  }

  /**
   * Gives new rowids to the deleted rows that have lost theirs. Only their values can then show that
   * they have been restored already.
   */
  #assignRowids(): string[] {
    const { history, firstId, shape } = this.reversal;
    const { columns, hiddenRowid } = shape;
    if (history.lastOldRowid === undefined) return [];
    const values = columns.map(({ name }, at) => `+t.${quotedName(name)} COLLATE BINARY AS o${at}`);
    const later = `SELECT DISTINCT ${values.join(', ')} FROM ${this.#main} t WHERE t.${hiddenRowid} > ${history.lastOldRowid}`;
    const listOf = (alias: string): string => columns.map((_, at) => `${alias}.o${at}`).join(', ');
    const last = `SELECT max(k0) FROM (SELECT k0 FROM ${this.#changes} UNION ALL SELECT max(${hiddenRowid}) FROM ${this.#main} UNION ALL SELECT ${history.lastOldRowid})`;
    const rowid = `(${last}) + (id - ${firstId}) / 2 + 1`;
    return [
      finding(
        "'an identical row has been inserted since'",
        phase.beforeWrite,
        `${this.#changes} s JOIN (${later}) t ON (${listOf('s')}) IS (${listOf('t')}) WHERE s.k0 IS NULL AND ${isUndisputed}`,
      ),
      `UPDATE ${this.#changes} AS s SET r = ${rowid}, k0 = ${rowid} WHERE k0 IS NULL AND ${isUndisputed}`,
    ];
  }

  /** A row that was replaced is a delete and an insert in the same place. Neither may go alone. */
  #findOtherHalves(): string[] {
    const { counts, shape } = this.reversal;
    if (counts.insert === 0 || counts.delete === 0) return [];
    const disputed = `SELECT ${shape.locator.map((_, at) => `d.k${at}`).join(', ')} FROM ${findings} f CROSS JOIN ${this.#changes} d ON d.id = f.id`;
    const source = `${this.#changes} s WHERE (${this.#keys.join(', ')}) IN (${disputed}) AND ${isUndisputed}`;
    return [finding(otherHalf, phase.beforeWrite, source)];
  }

  /** Removes the rows that the commit wrote, and inserts the ones that it replaced. */
  write(): string[] {
    const { columns, locator } = this.reversal.shape;
    const { counts } = this.reversal;
    const removedCount = counts.insert + (this.#reinserts ? counts.update : 0);
    const [main, ready] = [this.#main, this.#ready];
    const located = locator.map(({ name }) => quotedName(name));
    const isTaken = `EXISTS (SELECT 1 FROM ${main} t WHERE ${this.#isSameRow})`;
    // A row that a constraint has rejected is missing, or still has its updated values.
    const isRestored = columns.flatMap((column, at) =>
      column.isKey || this.#isUpdated(column)
        ? [
            `(substr(s.mask, ${at + 1}, 1) <> '1' OR ${this.#isSame(`s.o${at}`, column.name, false)})`,
          ]
        : [],
    );
    const removal = [
      `DELETE FROM ${main} WHERE (${located.join(', ')}) IN (SELECT ${this.#keys.join(', ')} FROM ${ready} s WHERE s.op <> 'delete'${this.#unlessInPlace()})`,
      // If the DELETE had nothing to do, only the count of an earlier statement shows that it failed.
      `${recordFinding} (complete) SELECT changes() <= ${removedCount}`,
    ];
    const insertion = [
      finding(
        `iif(s.op = 'delete', '${reasons.reused}', 'the row cannot be removed')`,
        `iif(s.op = 'delete', ${phase.beforeWrite}, ${phase.constraint})`,
        `${ready} s WHERE ${isTaken}${this.#unlessInPlace()}`,
      ),
      ...this.#inserts(isTaken),
    ];
    return [
      ...this.#updateInPlace(),
      ...(removedCount > 0 ? removal : []),
      ...(removedCount + counts.delete > 0 ? insertion : []),
      finding(
        "'a UNIQUE or CHECK constraint would fail'",
        phase.constraint,
        `${ready} s WHERE s.op <> 'insert' AND ${isUndisputed} AND NOT EXISTS (
    SELECT 1 FROM ${main} t WHERE ${this.#isSameRow} AND 0 NOT IN (\n      ${isRestored.join(',\n      ')}))`,
      ),
    ];
  }

  /** An UPDATE leaves the indexes on the other columns alone, which would take most of the time. */
  #updateInPlace(): string[] {
    const { shape, updatesInPlace } = this.reversal;
    if (!updatesInPlace) return [];
    const assignments = shape.columns.flatMap((column, at) =>
      this.#isUpdated(column) ? [`${quotedName(column.name)} = ${restoredValue(column, at)}`] : [],
    );
    return [
      `UPDATE OR IGNORE ${this.#main} AS t SET ${assignments.join(', ')} FROM ${this.#ready} s WHERE s.op = 'update' AND ${this.#isSameRow}`,
    ];
  }

  #unlessInPlace(): string {
    return this.reversal.updatesInPlace ? " AND s.op <> 'update'" : '';
  }

  /** OR IGNORE overrides the table's ON CONFLICT clauses. The caller must find what it skips. */
  #inserts(isTaken: string): string[] {
    const { columns, hiddenRowid, isLocatedByKey } = this.reversal.shape;
    const insert = (condition: string, rowid: string | undefined, alias = ''): string => {
      const pairs = columns.map(({ name }, at) => [quotedName(name), `s.o${at}`]);
      if (rowid !== undefined) pairs.unshift([rowid, 's.r']);
      return `INSERT OR IGNORE INTO ${this.#main}${alias} (${pairs.map(([name]) => name).join(', ')})
  SELECT ${pairs.map(([, value]) => value).join(', ')} FROM ${this.#ready} s WHERE ${condition} AND ${isUndisputed}`;
    };
    const mayNeedRowid = hiddenRowid !== undefined && isLocatedByKey;
    // The live rows get their rowids back first. New ones come last, so that they take nobody's.
    return [
      ...(this.#reinserts ? [insert("s.op = 'update'", hiddenRowid, ` AS ${sameRowAlias}`)] : []),
      insert("s.op = 'delete'", hiddenRowid),
      ...(mayNeedRowid ? [insert(`s.op = 'delete' AND NOT ${isTaken}`, undefined)] : []),
    ];
  }

  /**
   * Finds the restored rows whose parent is missing, unless it was missing before the range. It must
   * run after all tables are written.
   * @param isEnforced if false, only a parent that the undo has skipped counts as missing
   */
  checkAsChild(
    key: ForeignKey,
    parent: StagedTable | undefined,
    isEnforced: boolean,
    orphans: OldOrphans | undefined,
  ): string[] {
    const { counts } = this.reversal;
    if (counts.delete + counts.update === 0) return [];
    const values = key.from.map((name) => `t.${quotedName(name)}`);
    const restored = `${this.#ready} s CROSS JOIN ${this.#main} t ON ${this.#isSameRow}
  WHERE s.op <> 'insert' AND ${this.#changesAny(key.from)} AND ${isUndisputed}
    AND ${values.map((value) => `${value} NOT NULL`).join(' AND ')}`;
    const reasonOf = (problem: string): string =>
      quotedText(`its parent row in ${key.parent} ${problem}`);
    const check = (reason: string, condition: string): string =>
      finding(reason, phase.foreignKey, `${restored} AND ${condition}`);
    const hadParent = orphans ? ` AND NOT ${orphans.hasReferenceOf('t')}` : '';
    const missing = isEnforced
      ? [check(reasonOf('is missing'), `NOT ${hasParent(key, values)}${hadParent}`)]
      : [];
    const { to = [] } = key;
    const skipped = parent === undefined ? undefined : parent.#skippedKeys(to);
    if (parent === undefined || skipped === undefined) return missing;
    // A later row that has taken the parent's key satisfies the constraint, but is not the parent.
    const isUsurper = `(${to.map((name) => `p.${quotedName(name)}`).join(', ')}) IN (${skipped})`;
    const hasConflicts = `EXISTS (SELECT 1 FROM ${findings} WHERE id NOT NULL)`;
    const isLost = `(${values.join(', ')}) IN (${skipped}) OR ${hasParent(key, values, isUsurper)}`;
    const reason = `iif((${values.join(', ')}) IN (${parent.#restoredKeys(to)}),
    ${reasonOf('is in doubt, because a row that was not restored had the same id')}, ${reasonOf('was not restored')})`;
    return [...missing, check(reason, `${hasConflicts} AND (${isLost})`)];
  }

  /** The query for the keys of the deleted rows that are restored. */
  #restoredKeys(names: readonly string[]): string {
    const values = names.map((name) => `s.o${this.#positionOf(name)}`);
    return `SELECT ${values.join(', ')} FROM ${this.#changes} s WHERE s.op = 'delete' AND ${isUndisputed}`;
  }

  /** The query for the keys that skipped changes have taken from their rows. */
  #skippedKeys(names: readonly string[]): string | undefined {
    const positions = names.map((name) => this.#positionOf(name));
    if (positions.includes(-1)) return undefined;
    return `
      SELECT ${positions.map((at) => `coalesce(s.o${at}, s.n${at})`).join(', ')} FROM ${findings} f CROSS JOIN ${this.#changes} s ON s.id = f.id
      WHERE s.op <> 'insert' AND (${this.#changesAny(names)} OR s.id IN (SELECT id FROM ${links}))`;
  }

  /**
   * Finds the removed rows that still have children. `before` notes the references while the rows
   * exist, and `after` must run once all tables are written.
   *
   * If a restored row takes over the key, the children conflict if they are skipped, or if
   * `ParentHistory` has not checked them.
   * @param isUnchecked the condition that the child `c` has not been checked, if that is possible
   */
  checkAsParent(
    key: ForeignKey,
    staged: StagedTable | undefined,
    findsOrphans: boolean,
    isUnchecked: string | undefined,
    orphans: OldOrphans | undefined,
  ): { before: string[]; after: string[] } {
    const { counts, untouched } = this.reversal;
    const { child, from, to = [] } = key;
    const keepsKeys = counts.update === 0 || to.every((name) => untouched.has(foldedName(name)));
    if ((counts.insert === 0 && keepsKeys) || !(isUnchecked || findsOrphans))
      return { before: [], after: [] };
    const noted = `${this.#changes}_children_${this.temporaries.length}`;
    this.temporaries.push(noted);
    const references = from.map((name) => `c.${quotedName(name)}`);
    const matches = to.map((name, at) => `t.${quotedName(name)} = ${references[at]}`);
    const values = from.map((_, at) => `s.r${at}`);
    const children = `main.${quotedName(child)} c`;
    // The removed row may have adopted children that had no parent before the range.
    const hasOwnChildren = orphans
      ? ` AND (${values.join(', ')}) IN (SELECT ${references.join(', ')} FROM ${children} WHERE NOT ${orphans.includes('c')})`
      : '';
    const problems = [
      findsOrphans && `NOT ${hasParent(key, values)}${hasOwnChildren}`,
      isUnchecked && `s.unchecked AND ${hasParent(key, values)}`,
      staged && `(${values.join(', ')}) IN (${staged.#skippedReferences(from)})`,
    ];
    return {
      before: [
        `CREATE TABLE ${noted} AS SELECT DISTINCT s.id, ${references.map((one, at) => `${one} AS r${at}`).join(', ')}, ${isUnchecked ?? 0} AS unchecked
  FROM ${this.#ready} s CROSS JOIN ${this.#main} t ON ${this.#isSameRow} JOIN ${children} ON ${matches.join(' AND ')}
  WHERE s.op <> 'delete' AND ${this.#changesAny(to)}`,
      ],
      after: [
        finding(
          quotedText(`rows of ${child} refer to it`),
          phase.foreignKey,
          `${noted} s WHERE ${isUndisputed} AND (${problems.filter(Boolean).join(' OR ')})
    AND (${values.join(', ')}) IN (SELECT ${references.join(', ')} FROM ${children})`,
        ),
      ],
    };
  }

  /** The query for the references that skipped changes have written. */
  #skippedReferences(names: readonly string[]): string {
    return `
      SELECT ${names.map((name) => `t.${quotedName(name)}`).join(', ')} FROM ${findings} f CROSS JOIN ${this.#changes} s ON s.id = f.id
      CROSS JOIN ${this.#main} t ON ${this.#isSameRow} WHERE s.op <> 'delete' AND ${this.#changesAny(names)}`;
  }

  /** The query that describes this table's conflicts, one per row. */
  conflictsIn(found: string): string {
    const { columns, hiddenRowid, isKeyless, isLocatedByKey, name } = this.reversal.shape;
    const declared = columns.flatMap((column, at) =>
      column.isKey ? [[column.name, `iif(s.op = 'delete', s.o${at}, s.n${at})`]] : [],
    );
    const hidden = hiddenRowid === undefined || isLocatedByKey ? [] : [[hiddenRowid, 's.r']];
    const listOf = (pairs: readonly string[][]): string =>
      pairs
        .map(([column, value]) => `${quotedText(`${column} = `)} || quote(${value})`)
        .join(" || ', ' || ");
    const values = columns.slice(0, shownColumns).map((column, at) => [column.name, `s.o${at}`]);
    const id = listOf([...declared, ...hidden]);
    const key = isKeyless
      ? `iif(s.r IS NULL, substr(${listOf(values)}, 1, ${shownLength}), ${id})`
      : id;
    return `SELECT ${quotedText(`${name} (`)} || ${key} || '): ' || f.reason AS conflict
  FROM (SELECT id, reason, min(reason = ${otherHalf}) FROM ${found} f GROUP BY ${foundRow}) f
  CROSS JOIN ${this.#changes} s ON s.id = f.id ORDER BY f.id`;
  }

  /** Returns the staged values. Unneeded values are NULL. */
  #valuesOf(change: NetChange): SqlValue[] {
    const { columns, hiddenRowid, isKeyless, isLocatedByKey } = this.reversal.shape;
    const { rowid } = change;
    const mask = columns.map(({ at, isKey }) => {
      if (change.op !== 'update' || !isSameValue(change.old?.[at], change.new?.[at])) return '1';
      return isKey ? 'k' : '0';
    });
    return [
      BigInt(this.reversal.firstId + change.id),
      change.op,
      mask.join(''),
      hiddenRowid === undefined ? null : rowid,
      ...(isLocatedByKey ? change.key : [rowid]),
      ...columns.map(({ at }, i) => (mask[i] === '1' ? (change.old?.[at] ?? null) : null)),
      ...columns.map(({ at }, i) =>
        mask[i] !== '0' || isKeyless ? (change.new?.[at] ?? null) : null,
      ),
    ];
  }

  /**
   * The condition that a live value is identical to a staged one. The staged operand comes first,
   * so that its BINARY collation applies. Only `atan2` reveals the sign of a zero.
   */
  #isSame(staged: string, name: string, comparesSign: boolean): string {
    const live = `t.${quotedName(name)}`;
    const sign = comparesSign
      ? ` AND (${staged} IS NOT 0.0 OR atan2(${staged}, -1) = atan2(${live}, -1))`
      : '';
    return `(${staged} IS +${live} AND typeof(${staged}) = typeof(${live})${sign})`;
  }

  /** The condition that a change may affect one of these columns, as it may any generated one. */
  #changesAny(names: readonly string[]): string {
    const conditions = names.map((name) => {
      const at = this.#positionOf(name);
      return at < 0 ? '1' : `substr(s.mask, ${at + 1}, 1) = '1'`;
    });
    return `(${conditions.join(' OR ')})`;
  }

  #positionOf(name: string): number {
    return this.reversal.shape.columns.findIndex(
      (one) => foldedName(one.name) === foldedName(name),
    );
  }
}

const isUndisputed = `NOT EXISTS (SELECT 1 FROM ${findings} f WHERE f.id = s.id)`;

/** The start of every statement that checks something. */
export const recordFinding = `INSERT INTO ${findings}`;

/** Finds the changes that must be skipped because another one is. */
export const checkLinks = finding(
  "iif(s.leads, 'it is part of a move that cannot be reversed', 'it may be the only copy of a row that cannot be restored')",
  phase.move,
  `${links} s WHERE s.follows AND ${isUndisputed} AND s.grouped IN (
    WITH led AS (SELECT l.grouped FROM ${findings} f CROSS JOIN ${links} l ON l.id = f.id WHERE l.leads)
    SELECT grouped FROM led UNION SELECT max(grouped, 0) FROM led)`,
);

/** The query for whether a row is restored although a skipped row may be its edited copy. */
export const mayDuplicate = `WITH led AS (SELECT DISTINCT grouped FROM ${links} s WHERE NOT follows AND ${isUndisputed})
  SELECT EXISTS (SELECT 1 FROM ${findings} f CROSS JOIN ${links} l ON l.id = f.id
    WHERE NOT l.leads AND l.grouped IN (SELECT grouped FROM led UNION SELECT 0 FROM led))`;

/** The value that a column of the live row `t` has once the change `s` is reversed. */
function restoredValue({ name }: Column, at: number): string {
  return `iif(substr(s.mask, ${at + 1}, 1) = '1', s.o${at}, t.${quotedName(name)})`;
}

/** Records a conflict for each change `s` in `source`, and that this check has run. */
function finding(reason: string, found: number | string, source: string): string {
  return `${recordFinding} (id, reason, phase) SELECT NULL, NULL, NULL UNION ALL
  SELECT DISTINCT s.id, ${reason}, ${found}\n  FROM ${source}`;
}
