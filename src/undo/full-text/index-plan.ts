import { foldedName } from '../../base/sql-tokens.ts';
import type { SqlValue } from '../../changes/diff/change.ts';
import { quotedName } from '../../formats/sql-names.ts';
import { literalOf } from '../literals.ts';
import type { RowFile } from '../row-file.ts';
import { type RangeSql, unlessFailing, type VersionSql } from '../version-sql.ts';
import {
  type ContentTable,
  differingRows,
  type EarlierIndex,
  readEarlierIndex,
} from './earlier-index.ts';
import type { IndexSql } from './index-sql.ts';
import type { IndexTrigger } from './index-trigger.ts';

/** A way to make an index follow the rows that an undo writes. */
export interface IndexMethod {
  /**
   * - `rebuild` indexes all the content again. It requires that the live index mirrors its content.
   * - `triggers` lets the statements of the triggers that write to the index run.
   * - `leave` does nothing.
   */
  readonly action: 'rebuild' | 'triggers' | 'leave';
  /** The entries that the result must have. Undefined if the method is exact without that check. */
  readonly earlier?: EarlierIndex | undefined;
  /** Whether to check that the triggers delete only documents that the index has, and add none twice. */
  readonly keepsCount?: boolean;
  /** A condition on the live database, without which the method does not apply. */
  readonly requires?: string;
  /** Why the index may be out of step afterwards, if it may. */
  readonly warning?: string;
}

/** How an undo keeps an index in step with the rows that it writes. */
export interface IndexPlan {
  readonly sql: IndexSql;
  readonly content: ContentTable | undefined;
  /** Whether the undo creates the index again. */
  readonly isDropped: boolean;
  /** Whether the undo reverts updates of the content that fire none of the triggers. */
  readonly missesUpdates: boolean;
  /** The triggers that the undo's writes would fire. */
  readonly triggers: readonly IndexTrigger[];
  /** Whether it is an FTS5 index with external content. Triggers alone tie most others to a table. */
  readonly isExternal: boolean;
  /** The methods to try, in order. If none applies, the index cannot be restored exactly. */
  readonly methods: readonly IndexMethod[];
}

/** What the schema and the changed rows tell about an index. */
export interface IndexFacts extends Omit<IndexPlan, 'methods'> {
  /** The table or view whose rows are the documents. */
  readonly source: ContentTable;
  /** The triggers that maintain the index after the undo, on any table. */
  readonly allTriggers: readonly IndexTrigger[];
  /** Whether any of those triggers was created or changed after the range began. */
  readonly hasNewTriggers: boolean;
  /** Whether they would pass on to the index all that the undo's writes change in it. */
  readonly firesTriggers: boolean;
  /** Whether FTS5's totals reveal a trigger that deletes a missing document, or adds one twice. */
  readonly canMiscount: boolean;
  /**
   * How many of the undo's rows the index must still hold, to show that it has missed the range.
   * Undefined if its documents do not have the ids of those rows.
   */
  readonly documentsThatShowMiss: number | undefined;
  /** Whether the index was created after the range, so that it has no earlier state. */
  readonly isNewer: boolean;
  /** Whether the range wrote to the index, even if only to reorganize it. */
  readonly wasWritten: boolean;
  /** Whether the undo changes the text or the ids that the index is built from. */
  readonly changesContent: boolean;
  /** Whether it changes those, or any other column that the triggers read. */
  readonly changesInput: boolean;
  /** The ids of the rows of `source` that the undo writes. Undefined if that is a view. */
  readonly written: (() => Iterable<SqlValue>) | undefined;
}

const rebuild: IndexMethod = { action: 'rebuild' };
const leave: IndexMethod = { action: 'leave' };

/**
 * An index must end up with its earlier entries. Those are no reference if the index or its triggers
 * have been defined anew since the range, and it has been written to: it then has to follow the undo's
 * writes by its present rule, as it would any others. Returns undefined if it needs nothing.
 */
export function planIndex(
  facts: IndexFacts,
  versions: RangeSql,
  file: RowFile,
): IndexPlan | undefined {
  const { content, isDropped, isExternal, sql, triggers, missesUpdates } = facts;
  const methods = new IndexPlanner(facts, versions, file).methods();
  return methods && { sql, content, isDropped, isExternal, missesUpdates, triggers, methods };
}

class IndexPlanner {
  readonly #facts: IndexFacts;
  readonly #versions: RangeSql;
  readonly #file: RowFile;
  /** Whether the triggers, if there are any, keep a mirror a mirror. */
  readonly #isVerbatim: boolean;

  constructor(facts: IndexFacts, versions: RangeSql, file: RowFile) {
    this.#facts = facts;
    this.#versions = versions;
    this.#file = file;
    const content = foldedName(facts.content?.name ?? '');
    this.#isVerbatim =
      facts.isExternal &&
      facts.allTriggers.every((one) => one.isVerbatim && foldedName(one.table) === content);
  }

  methods(): IndexMethod[] | undefined {
    const { changesInput, hasNewTriggers, isDropped, isExternal, isNewer, sql, wasWritten } =
      this.#facts;
    if (isNewer) return changesInput ? this.#following() : undefined;
    const restoring = isExternal ? this.#restoring() : this.#leaving();
    if (restoring === undefined || isDropped || !sql.isReadable) return restoring;
    const isRedefined = isExternal
      ? hasNewTriggers || this.#wasUnused()
      : hasNewTriggers && !wasWritten;
    if (!isRedefined) return restoring;
    if (!changesInput && !wasWritten) return undefined;
    const untouched = restoring.flatMap((method) => this.#ifUntouched(method));
    const earlier = isExternal ? undefined : untouched[0]?.earlier;
    return [...untouched, ...(earlier ? this.#missedOrRefilled(earlier) : this.#following())];
  }

  #mayNotMatch(): string {
    return `${this.#facts.sql.label} has changed since the commit, and may not match the restored rows: fill it again`;
  }

  /**
   * The methods for an index that has missed the range, and is right already unless it has been filled
   * again since. Its entries may show the former, and its totals the latter. Otherwise the undo warns.
   * Neither shows anything unless the documents have the rows' ids.
   */
  #missedOrRefilled(earlier: EarlierIndex): IndexMethod[] {
    const { documentsThatShowMiss } = this.#facts;
    if (documentsThatShowMiss === undefined) return [{ ...leave, warning: this.#mayNotMatch() }];
    const following = this.#following();
    const held = new Set<SqlValue | undefined>();
    for (const [id] of earlier.entries.rows()) held.add(id);
    if (held.size >= documentsThatShowMiss) return [{ ...leave, earlier }, ...following];
    return [
      ...following.map((method) => ({ ...method, keepsCount: method.action === 'triggers' })),
      { ...leave, earlier, warning: this.#mayNotMatch() },
      ...following.filter(({ keepsCount }) => keepsCount === false),
    ];
  }

  /** An index that had yet to be filled is as good as a newer one. */
  #wasUnused(): boolean {
    const { sql, wasWritten } = this.#facts;
    const { after } = this.#versions;
    unlessFailing(() => after.exec(sql.createTerms));
    return !wasWritten && valueIn(after, `NOT EXISTS (${sql.documents})`) === 1n;
  }

  /** The methods by which an index that was built from the wrong rows follows the undo. */
  #following(): IndexMethod[] {
    const { allTriggers, canMiscount, firesTriggers, isExternal } = this.#facts;
    const fires = firesTriggers && !this.#isVerbatim;
    const firing: IndexMethod[] = fires ? [{ action: 'triggers', keepsCount: canMiscount }] : [];
    const unfilled = this.#leaveIfUnfilled();
    if (!isExternal) return [...firing, ...unfilled];
    return allTriggers.length === 0 ? [...unfilled, rebuild] : [...firing, rebuild];
  }

  /** An index that holds none of the rows from before its time would not hold the undo's either. */
  #leaveIfUnfilled(): IndexMethod[] {
    const { source, sql } = this.#facts;
    if (!sql.isReadable) return [];
    const [table, id] = [`main.${quotedName(source.name)} t`, `t.${quotedName(source.idColumn)}`];
    const lastIds = Object.values(this.#versions).map((version) =>
      valueIn(version, `max(${id}) FROM ${table}`),
    );
    const last = lastIds.filter((one) => typeof one === 'bigint').sort((a, b) => Number(b - a))[0];
    if (last === undefined) return [];
    const requires = `EXISTS (SELECT 1 FROM ${table} WHERE ${id} <= ${last})
  AND NOT EXISTS (SELECT 1 FROM (${sql.documents}) WHERE doc <= ${last})`;
    return [{ action: 'leave', requires }];
  }

  /**
   * The methods for an index without external content. Nothing but its triggers ties it to a table, and
   * its ids need not be those of the rows, so a failed check is no proof that the undo is wrong.
   */
  #leaving(): IndexMethod[] | undefined {
    const { changesContent, hasNewTriggers, sql, wasWritten } = this.#facts;
    if (!changesContent) return undefined;
    if (!sql.isReadable) return this.#ifUntouched(leave);
    // The undo itself writes the earlier rows of an index that stores its text, as for any table.
    const outdated = `the triggers of ${sql.label} have changed since the commit, but its rows get their earlier text back: fill it again if they must follow the new triggers`;
    if (wasWritten) return [hasNewTriggers ? { ...leave, warning: outdated } : leave];
    if (hasNewTriggers) return [leave];
    const earlier = this.#earlier();
    const checked = (['leave', 'triggers'] as const).map((action) => ({ action, earlier }));
    return [...(earlier === undefined ? [] : checked), { ...leave, warning: this.#mayNotMatch() }];
  }

  /** Returns undefined if SQLite cannot read the index. */
  #earlier(): EarlierIndex | undefined {
    const { after, before } = this.#versions;
    const source = { ...this.#facts, before, after: this.#facts.isDropped ? undefined : after };
    return unlessFailing(() =>
      readEarlierIndex({ ...source, file: this.#file, written: this.#written() }),
    );
  }

  /**
   * Restricts a method to an index that nothing has written since the range. An index that was dropped
   * and built again can have the same layout, so one that is left alone must have its earlier entries too.
   */
  #ifUntouched(method: IndexMethod): IndexMethod[] {
    const { isReadable, layout } = this.#facts.sql;
    const value = layout && valueIn(this.#versions.after, layout);
    if (value === undefined) return [];
    const isChecked = isReadable && method.action === 'leave';
    const earlier = method.earlier ?? (isChecked ? this.#earlier() : undefined);
    return [{ ...method, earlier, requires: `${layout} IS ${literalOf(value)}` }];
  }

  #written(): Iterable<SqlValue> {
    const { source, wasWritten, written } = this.#facts;
    return written?.() ?? (wasWritten ? [] : differingRows(source, this.#versions));
  }

  /**
   * The index of a mirror follows from its content, so a rebuild restores it. Any other index is
   * compared with its earlier entries, whichever method has written it.
   */
  #restoring(): IndexMethod[] | undefined {
    const { allTriggers, changesContent, content, isDropped, sql, triggers, wasWritten } =
      this.#facts;
    const { after, before } = this.#versions;
    const isVerbatim = this.#isVerbatim;
    const isComplete = new Set(allTriggers.map(({ event }) => event)).size === 3;
    const mirrors = (version: VersionSql): boolean =>
      unlessFailing(() => version.exec(sql.checkMirror) ?? true) ?? false;
    if (isVerbatim && !changesContent && !wasWritten) return undefined;
    const wasMirror = mirrors(before);
    if (wasMirror && (isDropped || (isVerbatim && changesContent && wasWritten))) return [rebuild];
    if (wasMirror && isVerbatim && !changesContent && mirrors(after)) return undefined;

    const earlier = this.#earlier();
    const checked = (action: IndexMethod['action']): IndexMethod[] =>
      earlier === undefined ? [] : [{ action, earlier }];
    if (isDropped) return content === undefined ? [] : checked('rebuild');
    const isUnchanged = !wasWritten || earlier?.hasChanged === false;
    if (isVerbatim && !changesContent && isUnchanged) return undefined;
    // Verbatim triggers cannot turn an index into a mirror. If it is one now, it has been rebuilt since.
    const needsRefill = isVerbatim && (isComplete || allTriggers.length === 0) && !mirrors(after);
    const rebuilding = wasMirror || needsRefill ? [rebuild] : checked('rebuild');
    const firing = triggers.length > 0 ? checked('triggers') : [];
    const unchecked = changesContent ? this.#ifUntouched(leave) : [leave];
    const leaving = !isUnchanged ? [] : changesContent && earlier ? checked('leave') : unchecked;
    const writing = isVerbatim ? [...rebuilding, ...firing] : [...firing, ...rebuilding];
    // An index that the range has left alone most likely still has its earlier entries.
    const hasMissedRange = !wasWritten && !needsRefill && (triggers.length === 0 || wasMirror);
    return hasMissedRange && changesContent ? [...leaving, ...writing] : [...writing, ...leaving];
  }
}

/** Returns undefined if SQLite cannot evaluate the expression. */
function valueIn(version: VersionSql, expression: string): SqlValue | undefined {
  return unlessFailing(() => [...version.rows(`SELECT ${expression}`)][0]?.[0]);
}
