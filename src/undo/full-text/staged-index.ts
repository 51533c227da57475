import { quotedName } from '../../formats/sql-names.ts';
import type { Upload } from '../upload.ts';
import type { IndexMethod, IndexPlan } from './index-plan.ts';

/**
 * The SQL that restores a full-text index by one method, and checks the result. A check uploads:
 *
 *   documents  the ids that the range may have changed, each with its earlier row of content
 *   entries    what the index held for them
 */
export class StagedIndex {
  readonly plan: IndexPlan;
  readonly method: IndexMethod;
  readonly uploads: readonly Upload[] = [];
  /** The column of the findings whose constraint fails with `mismatch`. */
  readonly assertion: string;
  /** The column whose constraint fails with `staleness`. */
  readonly staleAssertion: string;
  readonly #skipsConflicts: boolean;
  readonly #documents: string;
  readonly #entries: string;
  /** Holds what the check needs to know about the index before the undo writes. */
  readonly #baseline: string;
  /** The reduced copies of the triggers, by name. */
  readonly #copies: ReadonlyMap<string, string>;

  constructor(plan: IndexPlan, method: IndexMethod, number: number, skipsConflicts: boolean) {
    this.plan = plan;
    this.method = method;
    this.assertion = `index_${number}`;
    this.staleAssertion = `stale_${number}`;
    this.#skipsConflicts = skipsConflicts;
    this.#documents = `temp.dqlited_undo_documents_${number}`;
    this.#entries = `temp.dqlited_undo_entries_${number}`;
    this.#baseline = `temp.dqlited_undo_baseline_${number}`;
    const triggers = method.action === 'triggers' ? plan.triggers : [];
    this.#copies = new Map(
      triggers.map(({ definition }, at) => [
        `dqlited_undo_trigger_${number}_${at + 1}`,
        definition,
      ]),
    );
    const { earlier } = method;
    if (earlier === undefined) return;
    const values = (plan.content?.columns ?? []).map((_, at) => `c${at}`);
    this.uploads = [
      {
        table: this.#documents,
        columns: ['existed', ...values],
        rows: () => earlier.documents.rows(),
      },
      { table: this.#entries, columns: ['doc', 'entry'], rows: () => earlier.entries.numbered() },
    ];
  }

  get name(): string {
    return this.plan.sql.name;
  }

  /** Says why the method is wrong if its check fails. */
  get mismatch(): string {
    const { action, earlier, requires } = this.method;
    const index = this.plan.sql.label;
    if (requires !== undefined && earlier === undefined) return unverifiable(this.plan);
    return {
      rebuild: `${index} did not mirror its content, so a rebuild would change what searches find`,
      triggers: earlier
        ? `the triggers of ${index} do not bring back its earlier entries`
        : `${index} does not hold the entries that its triggers expect`,
      leave: `${index} no longer has its earlier entries`,
    }[action];
  }

  /** Says why the precondition has failed. */
  get staleness(): string {
    return `${this.plan.sql.label} does not match its content, so a rebuild would change what searches find`;
  }

  get temporaries(): string[] {
    const checked = this.method.earlier ? [this.#documents, this.#entries] : [];
    return [...checked, this.#baseline, this.plan.sql.terms];
  }

  /** The names of the triggers that exist while the undo writes. */
  get triggerNames(): string[] {
    return [...this.#copies.keys()];
  }

  /** The statement that must succeed before anything is written, if there is one. */
  get precondition(): string | undefined {
    const { isDropped, sql } = this.plan;
    return this.method.action === 'rebuild' && !isDropped ? sql.checkMirror : undefined;
  }

  /**
   * The statements by which a printed script fails with `staleness`, before the precondition makes
   * SQLite call the database malformed. They leave no trace.
   */
  diagnose(findings: string): string[] {
    const { sql } = this.plan;
    const checksum = sql.checksumWithout();
    return [
      'SAVEPOINT dqlited_stale',
      sql.createTerms,
      `CREATE TABLE ${this.#baseline} AS SELECT ${checksum} AS checksum`,
      sql.rebuild,
      `REPLACE INTO ${findings} (${this.staleAssertion}) SELECT checksum IS ${checksum} FROM ${this.#baseline}`,
      'ROLLBACK TO dqlited_stale',
      'RELEASE dqlited_stale',
    ];
  }

  /** The statements that precede the undo's writes. */
  prepare(): string[] {
    const { isDropped, sql } = this.plan;
    const copies = [...this.#copies].map(([name, rest]) => `CREATE TRIGGER main.${name} ${rest}`);
    if (this.method.earlier === undefined && !this.method.keepsCount) return copies;
    const others = this.method.earlier ? sql.checksumWithout(this.#documents) : 'NULL';
    const baseline = `CREATE TABLE ${this.#baseline} AS
  SELECT ${others} AS others, ${sql.miscount} AS miscount`;
    return [sql.createTerms, ...(isDropped ? [] : [baseline]), ...copies];
  }

  /** The conditions that the index is restored. They must be evaluated in this order. */
  conditions(): string[] {
    const { action, earlier, keepsCount } = this.method;
    const { isDropped, sql } = this.plan;
    const hasEarlierCount = `${sql.miscount} IS (SELECT miscount - (${earlier?.miscount ?? 0}) FROM ${this.#baseline})`;
    // Reading the entries also makes FTS5 store its count of documents.
    const isRead = `(SELECT count(*) FROM (SELECT 1 FROM ${sql.terms} LIMIT 1)) >= 0`;
    if (earlier === undefined) return keepsCount ? [isRead, hasEarlierCount] : [];
    const isStaged = `(SELECT count(*) FROM ${this.#documents}) = ${earlier.documents.size} AND (SELECT count(*) FROM ${this.#entries}) = ${earlier.entries.size}`;
    const hasEarlierEntries = `NOT EXISTS (SELECT 1 FROM (
    SELECT doc, entry, 1 AS sign FROM (${sql.entries}) UNION ALL SELECT doc, entry, -1 FROM ${this.#entries})
  WHERE doc IN (SELECT id FROM ${this.#documents} d WHERE ${this.#mustBeAsBefore()}) GROUP BY doc, entry HAVING sum(sign) <> 0)`;
    const keepsOthers = `${sql.checksumWithout(this.#documents)} IS (SELECT others FROM ${this.#baseline})`;
    return [
      `${isStaged} AND ${hasEarlierEntries}`,
      ...(isDropped ? [] : [keepsOthers]),
      ...(action === 'rebuild' ? [] : [hasEarlierCount]),
    ];
  }

  /**
   * The condition that the document `d` must have its earlier entries. A row that keeps a later write
   * has no earlier entries to return to. It is indexed by a rebuild or by the triggers for updates,
   * like any other row that changes.
   */
  #mustBeAsBefore(): string {
    const { content, missesUpdates } = this.plan;
    const { action } = this.method;
    if (content === undefined || (action === 'leave' && !this.#skipsConflicts)) return '1';
    if (action === 'triggers' && missesUpdates) return '1';
    const row = `SELECT 1 FROM main.${quotedName(content.name)} t WHERE t.${quotedName(content.idColumn)} = d.id`;
    const same = content.columns.map((name, at) => `d.c${at} IS +t.${quotedName(name)}`);
    return `iif(d.existed, EXISTS (${row} AND 0 NOT IN (${same.join(', ')})), NOT EXISTS (${row}))`;
  }
}

/** The reason to refuse an index to which no method applies. */
export function unverifiable({ sql }: IndexPlan): string {
  return `${sql.label} may have been built since the commit, and nothing shows which entries the restored rows need in it`;
}
