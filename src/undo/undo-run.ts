import { ClientError } from '../../packages/client/src/internal.ts';
import type { IndexMethod, IndexPlan } from './full-text/index-plan.ts';
import { chooseMethod } from './full-text/method-choice.ts';
import { type StagedIndex, unverifiable } from './full-text/staged-index.ts';
import type { LaterCommits } from './later-commits.ts';
import { Refusal, type Reversal } from './reversal.ts';
import { findings, foundRow, mayDuplicate, phase } from './staged-table.ts';
import { begin, foreignKeysOff, type ScriptOptions, UndoScript } from './undo-script.ts';
import type { LeaderSql } from './undo-session.ts';
import { unlessRefused } from './virtual-columns.ts';

/** The most conflicts that are described. The printed script lists all. */
const maxListedConflicts = 1000;

const sqliteError = 1;
const sqliteConstraint = 19;
const sqliteCorruptVtab = 267;

/** The result of an undo. */
export interface Outcome {
  /** False if conflicts prevent it, or leave nothing to do. */
  readonly commits: boolean;
  readonly conflictCount: number;
  /** Describes the first conflicts. */
  readonly conflicts: readonly string[];
  /** The tables that have conflicts. */
  readonly tables: readonly string[];
  /** Whether a skipped row may be the edited copy of a restored row. */
  readonly mayHaveDuplicates: boolean;
}

export interface UndoRunDependencies {
  readonly reversal: Reversal;
  readonly options: ScriptOptions;
  /** The later commits, or undefined if the live rows alone reveal every conflict. */
  readonly later: LaterCommits | undefined;
  /** Called with a description of the current step. */
  readonly onProgress: (step: string) => void;
}

/** Runs the script of an undo, and keeps its knowledge of the later writes up to date. */
export class UndoRun {
  script: UndoScript;
  readonly #deps: UndoRunDependencies;
  /** For each full-text index, the methods that have failed, and the reason to report. */
  readonly #failures = new Map<IndexPlan, { methods: Set<IndexMethod>; reason: string }>();

  constructor(deps: UndoRunDependencies) {
    this.#deps = deps;
    this.script = new UndoScript(deps.reversal, deps.options, new Map());
  }

  /**
   * Reads the later writes, and plans the script accordingly. It needs no write permission.
   * @throws Refusal if an index has no method left
   */
  async plan(sql: LeaderSql): Promise<void> {
    const { options, reversal } = this.#deps;
    await this.#catchUp(sql);
    const methods = new Map<IndexPlan, IndexMethod>();
    for (const plan of reversal.indexes) {
      const failures = this.#failures.get(plan);
      const method = await chooseMethod(plan, failures?.methods ?? new Set(), sql);
      if (method === undefined) throw this.#refusal(failures?.reason ?? unverifiable(plan), plan);
      methods.set(plan, method);
    }
    this.script = new UndoScript(reversal, options, methods);
  }

  /**
   * Like `plan`, for a script that cannot fall back on another method. Only a trial run shows whether an
   * index without external content has to be left alone. A user who may not write gets none.
   * @throws Refusal
   */
  async planScript(sql: LeaderSql): Promise<void> {
    await this.plan(sql);
    const isTentative = ({ method, plan }: StagedIndex): boolean =>
      !plan.isExternal &&
      method !== plan.methods.at(-1) &&
      plan.methods.some(({ earlier }) => earlier);
    if (!this.script.indexes.some(isTentative)) return;
    await this.attempt(sql).catch(unlessRefused);
    await sql.exec('ROLLBACK').catch(unlessRefused);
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
      const outcome = await this.#transact(sql).catch((error: unknown) =>
        this.#recover(sql, error),
      );
      if (outcome === undefined) continue;
      if (outcome.commits) await sql.exec(this.script.cleanUp().join(';\n'));
      return outcome;
    }
  }

  /**
   * Returns if another method may restore a full-text index. Otherwise it rewords the errors by which
   * SQLite shows that the commit cannot be reversed, as when a table needs a function or a collation
   * that the server lacks.
   * @throws Refusal
   */
  async #recover(sql: LeaderSql, error: unknown): Promise<undefined> {
    if (!(error instanceof ClientError)) throw error;
    const { wire = 0 } = error;
    const isCorrupt = wire === sqliteCorruptVtab;
    if (!isCorrupt && ![sqliteError, sqliteConstraint].includes(wire & 0xff)) throw error;
    const message = error.message.replace('CHECK constraint failed: ', '');
    const { indexes } = this.script;
    const mismatched = indexes.find(({ mismatch }) => mismatch === message);
    if (mismatched !== undefined) return this.#abandon(sql, mismatched, message);
    // Any other error may come from a statement of the triggers.
    const firing = indexes.findLast(({ method }) => method.action === 'triggers');
    if (firing === undefined) {
      throw this.#refusal(isCorrupt ? `a full-text index is damaged (${message})` : message);
    }
    if (isCorrupt) return this.#abandon(sql, firing, `${firing.mismatch} (${message})`);
    return this.#abandon(sql, firing, message, true);
  }

  /**
   * Ends the transaction, so that the next one can use the index's next method.
   * @param outranks whether to report this reason instead of that of an earlier method
   */
  async #abandon(
    sql: LeaderSql,
    { method, plan }: StagedIndex,
    reason: string,
    outranks = false,
  ): Promise<undefined> {
    const failures = this.#failures.get(plan) ?? { methods: new Set(), reason };
    if (outranks) failures.reason = reason;
    failures.methods.add(method);
    this.#failures.set(plan, failures);
    await sql.exec('ROLLBACK').catch(unlessRefused);
    await sql.exec(this.script.cleanUp().join(';\n'));
    return undefined;
  }

  #refusal(reason: string, index?: IndexPlan): Refusal {
    const { tables, toCreate } = this.#deps.reversal;
    const names = [...tables.map(({ shape }) => shape.name), ...toCreate.map(({ table }) => table)];
    const remedy =
      index && names.length === 0 ? '. There are no rows to restore, so fill the index again' : '';
    return new Refusal(reason + remedy, [...names, index?.content?.name ?? []].flat());
  }

  /** Returns the first index that is to be rebuilt although it does not mirror its live content. */
  async #unmirrored(sql: LeaderSql): Promise<StagedIndex | undefined> {
    for (const index of this.script.indexes) {
      try {
        if (index.precondition !== undefined) await sql.exec(index.precondition);
      } catch (error) {
        if (error instanceof ClientError && error.wire === sqliteCorruptVtab) return index;
        throw error;
      }
    }
    return undefined;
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
      const index = await this.#unmirrored(sql);
      if (index !== undefined) return this.#abandon(sql, index, index.staleness);
      // A single request avoids holding the write lock for several round trips per table.
      await sql.exec(script.transaction.join(';\n'));
      if (await this.#skipViolations(sql)) continue;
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
    const mayHaveDuplicates =
      commits && conflictCount > 0 && (await sql.number(mayDuplicate)) === 1;
    return { commits, conflictCount, conflicts, tables, mayHaveDuplicates };
  }
}
