/**
 * Searches for the indexes that remove a statement's scans and sorts. SQLite's planner is the only
 * judge: each set of indexes is created on an empty copy of the schema, and rated by the plan that
 * results. The search climbs from one set to a better one by changing a single index.
 */
import { quotedName } from '../../base/sql-names.ts';
import {
  createIndexSql,
  type Index,
  type SchemaCopy,
  type Term,
} from '../../schema/schema-copy.ts';
import type { Candidates } from './candidates.ts';
import { costOf, type IndexUse, type KnownIndex, type PlanCost } from './plan-cost.ts';
import type { Selectivity } from './selectivity.ts';

/** A set of new indexes, all of which the planner uses, and its rating. */
interface Trial {
  readonly indexes: readonly KnownIndex[];
  readonly cost: PlanCost;
  /** See `wasteOf`. Only a reduction of this justifies an index. */
  readonly waste: number;
}

export interface Advice {
  /** Empty if no index would replace a scan, a weak search or a sort. */
  readonly indexes: readonly Index[];
  readonly before: PlanCost;
  readonly after: PlanCost;
}

/** Weighs what a plan does badly. A weak search beats a scan, because its value may be a rare one. */
function wasteOf({ openRanges, scans, sorts, weakSearches }: PlanCost): number {
  return 2 * scans + weakSearches.length + sorts + openRanges / 4;
}

/** Finds the indexes to create, and leaves the copy as it was. */
export function advise(
  copy: SchemaCopy,
  sql: string,
  tables: readonly Candidates[],
  selectivity: Selectivity,
): Advice {
  const search = new Search(copy, sql, tables, selectivity);
  try {
    return search.run();
  } finally {
    search.install([]);
  }
}

class Search {
  readonly #copy: SchemaCopy;
  readonly #sql: string;
  readonly #tables: ReadonlyMap<string, Candidates>;
  readonly #existing: readonly KnownIndex[];
  readonly #selectivity: Selectivity;
  readonly #start: Trial;
  /** The trial indexes that exist in the copy, by `keyOf`. */
  readonly #installed = new Map<string, KnownIndex>();
  #created = 0;

  constructor(
    copy: SchemaCopy,
    sql: string,
    tables: readonly Candidates[],
    selectivity: Selectivity,
  ) {
    this.#selectivity = selectivity;
    this.#copy = copy;
    this.#sql = sql;
    this.#tables = new Map(tables.map((one) => [one.table.name, one]));
    this.#existing = tables.flatMap(({ table }) => table.indexes);
    const cost = costOf(copy.plan(sql), this.#existing, selectivity);
    this.#start = { indexes: [], cost, waste: wasteOf(cost) };
  }

  run(): Advice {
    const start = this.#start;
    if (start.waste === 0) return { indexes: [], before: start.cost, after: start.cost };
    // Offer everything at once, because a join may gain nothing until two tables have an index.
    const everything = [...this.#tables].flatMap(([table, { lists, terms }]) =>
      [...terms.map((term) => [term]), ...lists].toReversed().map((terms) => ({ table, terms })),
    );
    const offered = this.#try(this.#try(everything).indexes);
    let best = start;
    for (const from of [start, offered]) {
      const trial = this.#prune(this.#climb(this.#prune(this.#climb(from))));
      if (trial.waste < start.waste && isBetter(trial, best)) best = trial;
    }
    const { cost, indexes } = this.#simplify(best);
    return { indexes, before: start.cost, after: cost };
  }

  /** Makes `indexes` the only trial indexes in the copy, without those that SQLite rejects. */
  install(indexes: readonly Index[]): void {
    const wanted = new Map(indexes.map((index) => [keyOf(index), index]));
    for (const [key, { name }] of this.#installed) {
      if (wanted.has(key)) continue;
      this.#copy.attempt(`DROP INDEX ${quotedName(name)}`);
      this.#installed.delete(key);
    }
    for (const [key, { table, terms }] of wanted) {
      if (this.#installed.has(key) || this.#exists({ table, terms })) continue;
      const name = `dqlited_trial_${++this.#created}`;
      const index = { name, table, terms, extremes: this.#tables.get(table)?.extremes ?? [] };
      if (this.#copy.attempt(createIndexSql(name, index)) === undefined) {
        this.#installed.set(key, index);
      }
    }
  }

  /**
   * Returns true if an existing index starts with the same terms. The planner may ignore that index
   * because of its statistics, and would use the duplicate only until it has some too.
   */
  #exists({ table, terms }: Index): boolean {
    const existing = this.#tables.get(table)?.table.indexes ?? [];
    return existing.some(
      (index) => !index.isPartial && terms.every((term, at) => isSameTerm(term, index.terms[at])),
    );
  }

  #try(indexes: readonly Index[]): Trial {
    this.install(indexes);
    const installed = [...this.#installed.values()];
    const cost = costOf(
      this.#copy.plan(this.#sql),
      [...installed, ...this.#existing],
      this.#selectivity,
    );
    const used = installed.filter((index) => cost.uses.some((use) => use.index === index));
    const waste = this.#isWorse(cost) ? Infinity : wasteOf(cost);
    return { indexes: used, cost, waste };
  }

  /**
   * The planner guesses that a new index is selective. To avoid a sort, it may therefore give up a
   * search that really is, for one on a column such as `deleted_at`.
   */
  #isWorse({ constraints, scans }: PlanCost): boolean {
    const before = this.#start.cost;
    if (before.scans > 0) return scans > before.scans;
    return scans > 0 || before.constraints.some((one) => !constraints.includes(one));
  }

  #climb(from: Trial): Trial {
    let best = from;
    for (const use of from.cost.uses) {
      const others = from.indexes.filter((index) => index !== use.index);
      const { table } = use.index;
      for (const terms of this.#variantsOf(use, others.length < from.indexes.length)) {
        const trial = this.#try([...others, { table, terms }]);
        if (isBetter(trial, best)) best = trial;
      }
    }
    return best === from ? from : this.#climb(best);
  }

  /** Returns the keys that might serve better than an index that the plan uses. */
  #variantsOf({ equalities, index }: IndexUse, isNew: boolean): (readonly Term[])[] {
    const { lists = [], terms = [] } = this.#tables.get(index.table) ?? {};
    const head = index.terms.slice(0, equalities);
    // An existing index keeps its tail only for a range, which a new equality has to precede.
    const keepsTail = isNew || this.#start.cost.openRanges > 0;
    const tail = keepsTail ? index.terms.slice(equalities) : [];
    const shorterHeads = head.map((_, at) => head.toSpliced(at, 1));
    const variants = [
      ...terms.map((term) => [...head, term]),
      ...[head, ...shorterHeads].flatMap((start) => lists.map((list) => [...start, ...list])),
      ...(tail.length === 0 ? [] : terms).flatMap((term) => [
        [...head, term, ...tail],
        [...head, ...tail, term],
        [...head, ...tail, { ...term, isDescending: true }],
      ]),
    ];
    return variants.map((key) =>
      key.filter((term, at) => key.findIndex(({ text }) => text === term.text) === at),
    );
  }

  /** Drops every index that removes no waste. */
  #prune(from: Trial): Trial {
    for (const index of from.indexes) {
      const trial = this.#try(from.indexes.filter((other) => other !== index));
      if (trial.waste <= from.waste) return this.#prune(trial);
    }
    return from;
  }

  /** Rewrites each index in its plainest form that gives as good a plan. */
  #simplify(from: Trial): Trial {
    for (const index of from.indexes) {
      const others = from.indexes.filter((other) => other !== index);
      for (const terms of this.#plainerForms(index, from.cost)) {
        const trial = this.#try([...others, { table: index.table, terms }]);
        const isAsGood = trial.waste <= from.waste && trial.cost.precision >= from.cost.precision;
        if (isAsGood) return this.#simplify(trial);
      }
    }
    return from;
  }

  #plainerForms(index: KnownIndex, { uses }: PlanCost): (readonly Term[])[] {
    const { table, terms } = index;
    const preferred = this.#tables.get(table)?.terms.map(({ text }) => text) ?? [];
    const equalities = Math.min(
      ...uses.filter((use) => use.index === index).map((use) => use.equalities),
    );
    const head = terms
      .slice(0, equalities)
      .sort((a, b) => preferred.indexOf(a.text) - preferred.indexOf(b.text));
    const forms = [
      ...(terms.length > 1 ? [terms.slice(0, -1)] : []),
      terms.map((term) => ({ ...term, isDescending: false })),
      ...terms.map((term, at) => terms.with(at, { ...term, collation: undefined })),
      [...head, ...terms.slice(equalities)],
    ];
    return forms.filter((form) => keyOf({ table, terms: form }) !== keyOf(index));
  }
}

function isBetter(one: Trial, other: Trial): boolean {
  if (one.waste !== other.waste) return one.waste < other.waste;
  return one.cost.precision > other.cost.precision;
}

function isSameTerm(one: Term, other: Term | undefined): boolean {
  const collationOf = ({ collation = 'BINARY' }: Term): string => collation.toUpperCase();
  return (
    one.text === other?.text &&
    collationOf(one) === collationOf(other) &&
    Boolean(one.isDescending) === Boolean(other.isDescending)
  );
}

function keyOf(index: Index): string {
  return createIndexSql('', index);
}
