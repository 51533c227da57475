import { ClientError } from '../../packages/client/src/internal.ts';
import type { LaterCommits } from './later-commits.ts';
import { Refusal, type Reversal } from './reversal.ts';
import { findings, foundRow, mayDuplicate, phase } from './staged-table.ts';
import { begin, foreignKeysOff, type ScriptOptions, UndoScript } from './undo-script.ts';
import type { LeaderSql } from './undo-session.ts';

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

  constructor(deps: UndoRunDependencies) {
    this.#deps = deps;
    this.script = new UndoScript(deps.reversal, deps.options);
  }

  /** Reads the later writes, and plans the script accordingly. It needs no write permission. */
  async plan(sql: LeaderSql): Promise<void> {
    await this.#catchUp(sql);
    this.script = new UndoScript(this.#deps.reversal, this.#deps.options);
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
      const outcome = await this.#transact(sql).catch((error: unknown) => {
        throw explained(error, this.#deps.reversal);
      });
      if (outcome === undefined) continue;
      if (outcome.commits) await sql.exec(this.script.cleanUp().join(';\n'));
      return outcome;
    }
  }

  /** Returns undefined if a VACUUM has outdated the uploaded rowids. */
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

/**
 * Rewords the errors by which SQLite shows that the commit cannot be reversed, as when a table needs
 * a function or a collation that only the application has.
 */
function explained(error: unknown, { tables, toCreate }: Reversal): unknown {
  if (!(error instanceof ClientError)) return error;
  const { message, wire = 0 } = error;
  const names = [...tables.map(({ shape }) => shape.name), ...toCreate.map(({ table }) => table)];
  if (wire === sqliteCorruptVtab) {
    return new Refusal(`a full-text index does not match its content (${message})`, names);
  }
  if (![sqliteError, sqliteConstraint].includes(wire & 0xff)) return error;
  return new Refusal(message.replace('CHECK constraint failed: ', ''), names);
}
