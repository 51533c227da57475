import { foldedName } from '../../base/sql-tokens.ts';
import type { SqlValue } from '../../changes/diff/change.ts';
import type { RowFile } from '../row-file.ts';
import { type RangeSql, unlessFailing, type VersionSql } from '../version-sql.ts';
import { type ContentTable, type EarlierIndex, readEarlierIndex } from './earlier-index.ts';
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
  readonly earlier?: EarlierIndex;
}

/** How an undo restores an FTS5 index with external content. */
export interface IndexPlan {
  readonly sql: IndexSql;
  readonly content: ContentTable | undefined;
  /** Whether the undo creates the index again. */
  readonly isDropped: boolean;
  /** Whether the undo reverts any update of the content. */
  readonly updatesContent: boolean;
  /** The triggers that the undo's writes would fire. */
  readonly triggers: readonly IndexTrigger[];
  /** The methods to try, in order. If there are none, the index cannot be restored exactly. */
  readonly methods: readonly IndexMethod[];
}

/** What the schema and the changed rows tell about an index. */
export interface IndexFacts extends Omit<IndexPlan, 'methods'> {
  /** The triggers that maintain the index after the undo, on any table. */
  readonly allTriggers: readonly IndexTrigger[];
  /** Whether the index was created after the range, so that it has no earlier state. */
  readonly isNewer: boolean;
  /** Whether the range wrote to the index, even if only to reorganize it. */
  readonly wasWritten: boolean;
  /** Whether the undo changes the text or the ids that a rebuild would read. */
  readonly changesContent: boolean;
  /** The ids of the rows of content that the undo writes. */
  readonly written: Iterable<SqlValue>;
}

const rebuild: IndexMethod = { action: 'rebuild' };

/**
 * The index of a mirror follows from its content, so a rebuild restores it. Any other index is
 * compared with its earlier entries, whichever method has written it. Returns undefined if the index
 * needs nothing.
 */
export function planIndex(
  facts: IndexFacts,
  versions: RangeSql,
  file: RowFile,
): IndexPlan | undefined {
  const methods = methodsFor(facts, versions, file);
  const { content, isDropped, sql, triggers, updatesContent } = facts;
  return methods && { sql, content, isDropped, updatesContent, triggers, methods };
}

function methodsFor(
  facts: IndexFacts,
  { after, before }: RangeSql,
  file: RowFile,
): IndexMethod[] | undefined {
  const { allTriggers, changesContent, content, isDropped, sql, triggers, wasWritten } = facts;
  const isVerbatim = allTriggers.every(
    ({ isVerbatim, table }) => isVerbatim && foldedName(table) === foldedName(content?.name ?? ''),
  );
  const isComplete = new Set(allTriggers.map(({ event }) => event)).size === 3;
  const mirrors = (version: VersionSql): boolean =>
    unlessFailing(() => version.exec(sql.checkMirror) ?? true) ?? false;
  if (facts.isNewer) {
    if (!isVerbatim && isComplete) return [{ action: 'triggers' }, rebuild];
    return changesContent ? [rebuild] : undefined;
  }
  if (isVerbatim && !changesContent && !wasWritten) return undefined;
  const wasMirror = mirrors(before);
  if (wasMirror && (isDropped || (isVerbatim && changesContent))) return [rebuild];
  if (wasMirror && isVerbatim && mirrors(after)) return undefined;

  const source = { ...facts, before, after: isDropped ? undefined : after, file };
  const earlier = unlessFailing(() => readEarlierIndex(source));
  const checked = (action: IndexMethod['action']): IndexMethod[] =>
    earlier === undefined ? [] : [{ action, earlier }];
  if (isDropped) return content === undefined ? [] : checked('rebuild');
  const isUnchanged = !wasWritten || earlier?.hasChanged === false;
  if (isVerbatim && !changesContent && isUnchanged) return undefined;
  // Verbatim triggers cannot turn an index into a mirror. If it is one now, it has been rebuilt since.
  const needsNoCheck = wasMirror || (isVerbatim && isComplete && !mirrors(after));
  const rebuilding = needsNoCheck ? [rebuild] : checked('rebuild');
  const firing = triggers.length > 0 ? checked('triggers') : [];
  const leaving: IndexMethod[] = changesContent ? checked('leave') : [{ action: 'leave' }];
  return [
    ...(isVerbatim ? [...rebuilding, ...firing] : [...firing, ...rebuilding]),
    ...(isUnchanged ? leaving : []),
  ];
}
