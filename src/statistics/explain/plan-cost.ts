import type { PlanStep } from '../../schema/schema.ts';
import type { Index } from '../../schema/schema-copy.ts';
import type { Selectivity } from './selectivity.ts';

/** An index that a plan may mention. */
export interface KnownIndex extends Index {
  readonly name: string;
  readonly isPartial?: boolean;
  readonly isPrimary?: boolean;
  /** The columns whose min() or max() this index finds directly if they come next in it. */
  readonly extremes?: readonly string[];
}

/** How a plan uses an index. */
export interface IndexUse {
  readonly index: KnownIndex;
  /** How many of its leading terms are compared for equality. */
  readonly equalities: number;
}

/** A search whose equalities may match a large share of its table. */
export interface WeakSearch {
  readonly index: KnownIndex;
  readonly share: number;
}

/** What a plan does well and badly. */
export interface PlanCost {
  /** The full scans, including those that build an automatic index. */
  readonly scans: number;
  readonly weakSearches: readonly WeakSearch[];
  /** The searches that only a range with one bound narrows. They may read any share of a table. */
  readonly openRanges: number;
  /** The sorts. One that only orders ties counts half. */
  readonly sorts: number;
  /** The constraints by which indexes narrow their searches, such as `id=?`, unless they are weak. */
  readonly constraints: readonly string[];
  /** Grows with the number of constraints. An equality counts more than a range. */
  readonly precision: number;
  readonly uses: readonly IndexUse[];
}

const equalityWeight = 3;
/** A column is weak if one of its values occurs in this share of the rows. */
const weakShare = 0.15;

/**
 * Reads the cost of a plan from the wording of its steps, such as these:
 *
 *     SCAN orders USING INDEX by_date
 *     SEARCH orders USING COVERING INDEX by_customer (customer_id=? AND created_at>?)
 *     USE TEMP B-TREE FOR LAST TERM OF ORDER BY
 */
export function costOf(
  plan: readonly PlanStep[],
  indexes: readonly KnownIndex[],
  selectivity: Selectivity = new Map(),
): PlanCost {
  let [scans, sorts, precision, openRanges] = [0, 0, 0, 0];
  const weakSearches: WeakSearch[] = [];
  const constraints: string[] = [];
  const uses: IndexUse[] = [];
  for (const detail of detailsOf(plan)) {
    if (detail.startsWith('USE TEMP B-TREE')) sorts += / OF ORDER BY$/.test(detail) ? 0.5 : 1;
    const isLoop = /^(SCAN|SEARCH) /.test(detail);
    if (!isLoop || / VIRTUAL TABLE INDEX |^SCAN (CONSTANT ROW|\d+-ROW VALUES CLAUSE)$/.test(detail))
      continue;
    const line = `${detail.replace(/ LEFT-JOIN$/, '')} `;
    const index =
      indexes.find(({ name }) => line.includes(` INDEX ${name} `)) ??
      // The key of a WITHOUT ROWID table is not named, and the table only by its alias.
      indexes.find(
        ({ isPrimary, terms }) =>
          isPrimary && line.includes(` USING PRIMARY KEY (${terms[0]?.text}=`),
      );
    const terms = / USING .*? \((.*\?\)?)\) $/s.exec(line)?.[1]?.split(' AND ') ?? [];
    const equalities = terms.filter((term) => term.endsWith('=?')).length;
    if (index !== undefined) uses.push({ index, equalities });
    // SQLite calls the loop of any min() or max() a search, even if it has to read every row.
    const findsExtreme = index?.extremes?.includes(index.terms[equalities]?.text ?? '') === true;
    const isSearch = line.startsWith('SEARCH') && (terms.length > 0 || findsExtreme);
    if (isSearch && !line.includes(' USING AUTOMATIC ')) {
      precision += terms.length + (equalityWeight - 1) * equalities + Number(findsExtreme);
      const share = shareOf(index, equalities, selectivity);
      constraints.push(...terms.slice(share < weakShare ? 0 : equalities));
      const bounds = terms.length - equalities;
      if (share < weakShare || findsExtreme) continue;
      if (bounds === 0 && index !== undefined) weakSearches.push({ index, share });
      if (bounds === 1) openRanges++;
    } else if (index?.isPartial !== true) {
      scans++;
    }
  }
  return { scans, weakSearches, openRanges, sorts, constraints, precision, uses };
}

/** Returns the share of a table that a search's equalities may match, or 0 if that is unknown. */
function shareOf(
  index: KnownIndex | undefined,
  equalities: number,
  selectivity: Selectivity,
): number {
  if (equalities === 0) return selectivity.size > 0 ? 1 : 0;
  if (index === undefined || equalities > index.terms.length) return 0;
  const shares = selectivity.get(index.table);
  return Math.min(...index.terms.slice(0, equalities).map(({ text }) => shares?.get(text) ?? 0));
}

function detailsOf(steps: readonly PlanStep[]): string[] {
  return steps.flatMap(({ detail, steps: inner }) => [detail, ...detailsOf(inner)]);
}
