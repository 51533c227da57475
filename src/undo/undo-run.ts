import { ClientError } from '../wire/client-error.ts';
import { caveatAbout, type IndexPlan } from './full-text/index-plan.ts';
import type { LaterCommits } from './later-commits.ts';
import { type Caveat, Refusal, StrictRefusal } from './refusal.ts';
import type { Reversal } from './reversal.ts';
import { findings, foundRow, mayDuplicate, phase } from './staged-table.ts';
import { begin, foreignKeysOff, type ScriptOptions, UndoScript } from './undo-script.ts';
import type { LeaderSql } from './undo-session.ts';
import { unlessRefused } from './virtual-columns.ts';

/** The most conflicts that are described. The printed script lists all. */
const maxListedConflicts = 1000;

const sqliteError = 1;
const sqliteConstraint = 19;
const sqliteCorruptVtab = 267;

const incompleteArchive: Caveat = {
  cause: 'the archive lacks some of the later writes',
  check: 'those were compared by value only, so check whether any of them reused the id of a row',
};
const possibleDuplicates: Caveat = {
  cause: 'some rows may exist twice if the mistake both moved and edited them',
  check: 'compare the skipped rows with the restored rows, and delete the duplicates',
};
const unguardedScript: Caveat = {
  cause: 'the script cannot notice if the id of a parent row is reused before it runs',
  check: 'check the parents of the restored rows, or print it without --no-strict',
};

/** The result of an undo. */
export interface Outcome {
  /** False if conflicts prevent it, or leave nothing to do. */
  readonly commits: boolean;
  readonly conflictCount: number;
  /** Describes the first conflicts. */
  readonly conflicts: readonly string[];
  /** The tables that have conflicts. */
  readonly tables: readonly string[];
}

export interface UndoRunDependencies {
  readonly reversal: Reversal;
  readonly options: ScriptOptions;
  /** Whether to refuse if there is any caveat. */
  readonly isStrict: boolean;
  /** Whether the script is printed, to be run at some later time. */
  readonly isPrinted: boolean;
  /** The caveats about the choice of the archive and the commits. */
  readonly caveats: readonly Caveat[];
  /** The later commits, or undefined if the live rows alone reveal every conflict. */
  readonly later: LaterCommits | undefined;
  /** Called with a description of the current step. */
  readonly onProgress: (step: string) => void;
}

/**
 * Runs the script of an undo, and keeps its knowledge of the later writes up to date. A strict run
 * checks `caveats` whenever it has learned something, the last time under the write lock.
 */
export class UndoRun {
  script: UndoScript;
  readonly #deps: UndoRunDependencies;
  /** The mirrors that turn out not to equal their live tables. */
  readonly #unequal = new Set<IndexPlan>();
  #mayHaveDuplicates = false;

  constructor(deps: UndoRunDependencies) {
    this.#deps = deps;
    this.script = new UndoScript(deps.reversal, deps.options);
  }

  /** All reasons that are known so far why the result may be wrong. */
  get caveats(): Caveat[] {
    const { caveats, isPrinted, isStrict, later, reversal } = this.#deps;
    return [
      ...caveats,
      ...reversal.caveats,
      ...[...this.#unequal].map(({ index, table }) =>
        caveatAbout(index, `does not equal the table ${table.name}`),
      ),
      reversal.history.caveat(isPrinted),
      later?.isComplete === false && incompleteArchive,
      isPrinted && !isStrict && reversal.history.restoresChildren && unguardedScript,
      this.#mayHaveDuplicates && possibleDuplicates,
    ].filter((caveat) => typeof caveat === 'object');
  }

  /**
   * Reads the later writes, and plans the script accordingly. It needs no write permission.
   * @throws Refusal
   */
  async plan(sql: LeaderSql): Promise<void> {
    const { options, reversal } = this.#deps;
    await this.#catchUp(sql);
    this.#refuseIfStrict();
    const indexes = reversal.indexes.filter((index) => !this.#unequal.has(index));
    this.script = new UndoScript(reversal, options, indexes);
  }

  /**
   * Like `plan`, for a script that is printed. It also compares the indexes, which the script does
   * again. That is all the comparison that a user who may not write gets.
   * @throws Refusal
   */
  async planScript(sql: LeaderSql): Promise<void> {
    if (this.script.indexes.length > 0) {
      await sql.exec('SAVEPOINT dqlited_probe');
      await this.#compareIndexes(sql, 'before').catch(unlessRefused);
      await sql.exec('ROLLBACK').catch(unlessRefused);
    }
    await this.plan(sql);
  }

  /**
   * Runs the script, and leaves its transaction open.
   * @throws Refusal
   */
  async attempt(sql: LeaderSql): Promise<Outcome> {
    const { onProgress } = this.#deps;
    for (;;) {
      await this.plan(sql);
      await this.script.stage(sql.exec, (done, total) =>
        onProgress(`uploading changes: ${done} of ${total}`),
      );
      const outcome = await this.#transact(sql).catch((error: unknown) => this.#explain(error));
      if (outcome === undefined) continue;
      this.#refuseIfStrict();
      if (outcome.commits) await sql.exec(this.script.cleanUp().join(';\n'));
      return outcome;
    }
  }

  #refuseIfStrict(): void {
    const caveats = this.#deps.isStrict ? this.caveats : [];
    if (caveats.length > 0) throw new StrictRefusal(caveats, this.#tableNames());
  }

  /**
   * Rewords the errors by which SQLite shows that the commit cannot be reversed, as when a table needs
   * a function or a collation that the server lacks.
   */
  #explain(error: unknown): never {
    if (!(error instanceof ClientError)) throw error;
    const { wire = 0 } = error;
    const isCorrupt = wire === sqliteCorruptVtab;
    if (!isCorrupt && ![sqliteError, sqliteConstraint].includes(wire & 0xff)) throw error;
    const message = error.message.replace('CHECK constraint failed: ', '');
    const reason = isCorrupt ? `a full-text index is damaged (${message})` : message;
    throw new Refusal(reason, this.#tableNames());
  }

  #tableNames(): string[] {
    const { indexes, tables, toCreate } = this.#deps.reversal;
    return [
      ...tables.map(({ shape }) => shape.name),
      ...toCreate.map(({ table }) => table),
      ...indexes.map(({ table }) => table.name),
    ];
  }

  /** Returns false if an index does not equal its table. It has then ended the transaction. */
  async #compareIndexes(sql: LeaderSql, when: IndexPlan['compares']): Promise<boolean> {
    const count = this.#unequal.size;
    for (const index of this.script.indexes.filter(({ compares }) => compares === when)) {
      const { command, condition } = index.comparison;
      try {
        if (command !== undefined) await sql.exec(command);
        else if ((await sql.number(`SELECT ${condition}`)) !== 1) this.#unequal.add(index);
      } catch (error) {
        if (!(error instanceof ClientError && error.wire === sqliteCorruptVtab)) throw error;
        this.#unequal.add(index);
      }
    }
    if (this.#unequal.size === count) return true;
    await sql.exec('ROLLBACK').catch(unlessRefused);
    return false;
  }

  /** Returns undefined if the script is outdated, as after a VACUUM that has changed the rowids. */
  async #transact(sql: LeaderSql): Promise<Outcome | undefined> {
    const { script } = this;
    const { later, onProgress } = this.#deps;
    let sent = await script.skip(sql.exec, 0);
    const refusal = await this.#refusalWithoutLock(sql);
    if (refusal !== undefined) return refusal;
    await sql.exec(foreignKeysOff);
    for (; ; await sql.exec('ROLLBACK')) {
      await this.#catchUp(sql);
      if (script.isOutdated) return undefined;
      sent = await script.skip(sql.exec, sent);
      onProgress('checking and writing the rows');
      await sql.exec(begin);
      if ((await later?.readLocked(sql)) === false || script.isOutdated) continue;
      await script.skip(sql.exec, sent);
      if (!(await this.#compareIndexes(sql, 'before'))) return undefined;
      // A single request avoids holding the write lock for several round trips per table.
      await sql.exec(script.transaction.join(';\n'));
      if (await this.#skipViolations(sql)) continue;
      if (!(await this.#compareIndexes(sql, 'after'))) return undefined;
      return this.#outcome(
        sql,
        await sql.number(`SELECT count(DISTINCT ${foundRow}) FROM ${findings} f`),
        script.conflicts,
      );
    }
  }

  /** Looks for the conflicts that a reader can see. If there are any, it leaves a transaction open. */
  async #refusalWithoutLock(sql: LeaderSql): Promise<Outcome | undefined> {
    const { onProgress, options } = this.#deps;
    if (options.skipsConflicts) return undefined;
    onProgress('checking the rows');
    await sql.exec('SAVEPOINT dqlited_preview');
    const { conflicts, isValid } = this.script.preview();
    let count = 0;
    for (const query of (await sql.number(isValid)) === 1 ? conflicts.values() : []) {
      count += await sql.number(`SELECT count(*) FROM (${query})`);
    }
    if (count > 0) return this.#outcome(sql, count, conflicts);
    await sql.exec('ROLLBACK');
    return undefined;
  }

  async #catchUp(sql: LeaderSql): Promise<void> {
    this.#deps.onProgress('reading the later writes');
    await this.#deps.later?.catchUp(sql);
  }

  /** Returns true if the transaction must start over without some of the rows that it has written. */
  async #skipViolations(sql: LeaderSql): Promise<boolean> {
    if (!this.#deps.options.skipsConflicts) return false;
    // A row that fails in one phase can cause false alarms in the next.
    const earliest = `SELECT min(phase) FROM ${findings} WHERE phase > ${phase.beforeWrite}`;
    const rows = await sql.query(`SELECT id, reason FROM ${findings} WHERE phase = (${earliest})`);
    const { skipped } = this.script;
    for (const [id, reason] of rows) skipped.push({ id: Number(id), reason: String(reason) });
    return rows.length > 0;
  }

  async #outcome(
    sql: LeaderSql,
    conflictCount: number,
    queries: UndoScript['conflicts'],
  ): Promise<Outcome> {
    const { options, reversal } = this.#deps;
    const [conflicts, tables]: [string[], string[]] = [[], []];
    for (const [table, query] of conflictCount > 0 ? queries : []) {
      const room = maxListedConflicts - conflicts.length;
      const rows = await sql.query(`${query} LIMIT ${room + 1}`);
      if (rows.length > 0) tables.push(table);
      conflicts.push(...rows.slice(0, room).map(String));
    }
    const stepCount = this.script.rowCount + reversal.toCreate.length + reversal.toDrop.length;
    const skippedCount = `SELECT count(id) FROM ${findings}`;
    const commits =
      conflictCount === 0 ||
      (options.skipsConflicts && (await sql.number(skippedCount)) < stepCount);
    this.#mayHaveDuplicates =
      commits && conflictCount > 0 && (await sql.number(mayDuplicate)) === 1;
    return { commits, conflictCount, conflicts, tables };
  }
}
