import { ClientError } from '../../packages/client/src/internal.ts';
import type { Index } from '../base/ids.ts';
import { Refusal, type Reversal } from './reversal.ts';
import { findings, phase } from './staged-table.ts';
import { begin, type ScriptOptions, UndoScript } from './undo-script.ts';
import type { LeaderSql } from './undo-session.ts';

/** The most conflicts that are described. The printed script lists all. */
const maxListedConflicts = 1000;

/** How long to wait for the archive to reach the leader's log, without the write lock and with it. */
const archiveWaitMs = { unlocked: 15_000, locked: 2000 } as const;
/** While reading the archive takes long, many commits arrive, which are not read under the lock. */
const maxCatchUpRounds = 4;
/** How often a transaction starts over because the archive has not caught up with it in time. */
const maxLagRetries = 2;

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
}

export interface UndoRunDependencies {
  readonly reversal: Reversal;
  readonly options: ScriptOptions;
  /** See `RangeEffect.follow`. */
  readonly follow: (index: Index | undefined, waitMs: number) => Promise<boolean>;
  /** Called with a description of the current step. */
  readonly onProgress: (step: string) => void;
}

/** Runs the script of an undo, and keeps its knowledge of the later writes up to date. */
export class UndoRun {
  /** False if the archive lacked some later writes, which only the live rows could then reveal. */
  hasFollowedAll = true;
  script: UndoScript;
  readonly #deps: UndoRunDependencies;
  /** Whether the open transaction must start over, because the archive has not caught up with it. */
  #isLagging = false;
  #lagRetries = 0;

  constructor(deps: UndoRunDependencies) {
    this.#deps = deps;
    this.script = new UndoScript(deps.reversal, deps.options);
  }

  /** Reads the later writes, and plans the script accordingly. It needs no write permission. */
  async plan(sql: LeaderSql): Promise<void> {
    this.hasFollowedAll = true;
    await this.#catchUp(sql, maxCatchUpRounds);
    this.script = new UndoScript(this.#deps.reversal, this.#deps.options);
  }

  /**
   * Runs the script, and leaves its transaction open.
   * @throws Refusal
   */
  async attempt(sql: LeaderSql): Promise<Outcome> {
    const { onProgress } = this.#deps;
    // The server copies the temporary database at COMMIT, under the lock, so it should be empty then.
    await sql.exec('PRAGMA temp.auto_vacuum = FULL');
    for (;;) {
      await this.plan(sql);
      const startedAt = performance.now();
      await this.script.stage(sql.exec, (done, total) =>
        onProgress(`uploading rows: ${done} of ${total}`),
      );
      if (performance.now() - startedAt > archiveWaitMs.locked) await this.#catchUp(sql, 1);
      const outcome = await this.#transact(sql).catch((error: unknown) => {
        throw explained(error, this.#deps.reversal);
      });
      if (outcome === undefined) continue;
      if (outcome.commits) for (const drop of this.script.cleanUp()) await sql.exec(drop);
      return outcome;
    }
  }

  /** Returns undefined if a VACUUM has outdated the uploaded rowids. */
  async #transact(sql: LeaderSql): Promise<Outcome | undefined> {
    const { script } = this;
    // The archive usually catches up while the rows are written. If it then reveals a conflict, the
    // next transaction waits for it first, so that other writers cannot keep forcing a restart.
    let followsFirst = false;
    for (let sent = 0; !script.isOutdated; await this.#rollBack(sql)) {
      sent = await script.skip(sql.exec, sent);
      let [known, deadline] = [sent, 0];
      const follow = (): Promise<void> => this.#followLocked(sql, deadline);
      this.#deps.onProgress('checking and writing the rows');
      for (const statement of script.transaction) {
        await sql.exec(statement);
        if (statement !== begin) continue;
        deadline = performance.now() + archiveWaitMs.locked;
        if (followsFirst) await follow();
        known = await script.skip(sql.exec, sent);
      }
      if (await this.#skipViolations(sql)) continue;
      const outcome = await this.#outcome(sql);
      // A VACUUM that the history has yet to reach can cause false conflicts.
      const hasNewSchema = sql.cookieAtBegin !== this.#deps.reversal.history.schemaCookie;
      if (!followsFirst && (outcome.commits || hasNewSchema)) await follow();
      if (script.skipped.length === known && !script.isOutdated && !this.#isLagging) return outcome;
      followsFirst = true;
    }
    return undefined;
  }

  async #followLocked(sql: LeaderSql, deadline: number): Promise<void> {
    if (!this.hasFollowedAll) return;
    await this.#follow(sql, deadline - performance.now());
    this.#isLagging = !this.hasFollowedAll && this.#lagRetries++ < maxLagRetries;
  }

  async #rollBack(sql: LeaderSql): Promise<void> {
    await sql.exec('ROLLBACK');
    if (!this.#isLagging) return;
    [this.#isLagging, this.hasFollowedAll] = [false, true];
    await this.#catchUp(sql, 1);
  }

  async #catchUp(sql: LeaderSql, rounds: number): Promise<void> {
    for (let round = 0; round < rounds; round++) {
      const startedAt = performance.now();
      this.#deps.onProgress('reading the later writes');
      await this.#follow(sql, archiveWaitMs.unlocked);
      if (performance.now() - startedAt < archiveWaitMs.locked) return;
    }
  }

  async #follow(sql: LeaderSql, waitMs: number): Promise<void> {
    const { follow, reversal } = this.#deps;
    if (reversal.needsLaterCommits)
      this.hasFollowedAll &&= await follow(await sql.lastIndex(), waitMs);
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

  async #outcome(sql: LeaderSql): Promise<Outcome> {
    const { options, reversal } = this.#deps;
    const conflictCount = await sql.number(`SELECT count(id) FROM ${findings}`);
    const [conflicts, tables]: [string[], string[]] = [[], []];
    for (const [table, query] of conflictCount > 0 ? this.script.conflicts : []) {
      const room = maxListedConflicts - conflicts.length;
      const rows = await sql.query(`${query} LIMIT ${room + 1}`);
      if (rows.length > 0) tables.push(table);
      conflicts.push(...rows.slice(0, room).map(String));
    }
    const stepCount = this.script.rowCount + reversal.toCreate.length + reversal.toDrop.length;
    const commits = conflictCount === 0 || (options.skipsConflicts && conflictCount < stepCount);
    return { commits, conflictCount, conflicts, tables };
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
