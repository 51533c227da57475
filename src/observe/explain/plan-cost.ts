import type { PlanStep } from './explanation.ts';
import type { Index } from './schema-copy.ts';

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

/** What a plan does well and badly. */
export interface PlanCost {
  /** The full scans, including those that build an automatic index. */
  readonly scans: number;
  /** The sorts. One that only orders ties counts half. */
  readonly sorts: number;
  /** The constraints by which indexes narrow their searches, such as `id=?`. */
  readonly constraints: readonly string[];
  /** Grows with the number of those constraints. An equality counts more than a range. */
  readonly precision: number;
  readonly uses: readonly IndexUse[];
}

const equalityWeight = 3;

/** Reads the cost of a plan from the wording of its steps. */
export function costOf(plan: readonly PlanStep[], indexes: readonly KnownIndex[]): PlanCost {
  let [scans, sorts, precision] = [0, 0, 0];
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
      constraints.push(...terms);
      precision += terms.length + (equalityWeight - 1) * equalities + Number(findsExtreme);
    } else if (index?.isPartial !== true) {
      scans++;
    }
  }
  return { scans, sorts, constraints, precision, uses };
}

function detailsOf(steps: readonly PlanStep[]): string[] {
  return steps.flatMap(({ detail, steps: inner }) => [detail, ...detailsOf(inner)]);
}
