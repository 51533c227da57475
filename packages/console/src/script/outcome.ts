import {
  changesRows,
  leadingTokens,
  pragmaOf,
  skipExplain,
  transactionControlOf,
} from '../../../../src/base/sql-kinds.ts';
import { pragmaTraits } from '../../../../src/base/sql-pragmas.ts';
import { isUnknownOutcome } from '../api.ts';
import { counted, number } from '../format.ts';
import type { Report, Result } from '../sql.ts';

const lineFeed = 0x0a;

/** A statement of a script, with its line in the editor. */
export interface PlacedStatement {
  readonly sql: string;
  readonly line: number;
}

/** A statement that succeeded. */
export interface Step {
  readonly line: number;
  readonly result: Result;
  /** What it changed, and whether that lasted. Empty if its rows say it all. */
  readonly summary: string;
  /** Replaces the rows of a query plan that has none. */
  readonly emptyPlan: string | undefined;
  /** Whether its transaction is not known to have been committed. */
  readonly isInVain: boolean;
}

/** How a script ended. */
export interface Outcome {
  readonly steps: readonly Step[];
  readonly problem: string | undefined;
  /** Names the settings and temporary tables that the next run will lack. */
  readonly reminder: string | undefined;
  readonly hasCommitted: boolean;
  /** Whether the script may have committed more than `steps` shows. */
  readonly isUnknown: boolean;
}

/** Puts the server's report into words. */
export function outcomeOf(statements: readonly PlacedStatement[], report: Report): Outcome {
  const { effects, error, results } = report;
  const isUnknown = isUnknownOutcome(error);
  const steps: Step[] = [];
  /** Where the open transaction begins. */
  let begin: number | undefined;
  /** The open savepoints, each with the step that follows it. */
  let savepoints: { readonly name: string; readonly from: number }[] = [];
  const undo = (fate: string, end: number, from = begin ?? end): void => {
    for (let at = from; at < end; at++) {
      const step = steps[at] as Step;
      if (step.summary !== '' && !step.isInVain)
        steps[at] = { ...step, summary: `${step.summary} ${fate}`, isInVain: true };
    }
  };
  for (const [at, result] of results.entries()) {
    const { line, sql } = statements[at] as PlacedStatement;
    const { committed = false, is_autocommit: isOutside = true } = effects.steps[at] ?? {};
    const control = transactionControlOf(sql);
    if (isOutside) savepoints = [];
    else if (control?.action === 'savepoint') savepoints.push({ name: control.name, from: at + 1 });
    else if (control !== undefined && 'name' in control) {
      const depth = savepoints.findLastIndex(({ name }) => name === control.name);
      if (control.action === 'rollback-to') undo('Rolled back.', at, savepoints[depth]?.from);
      savepoints.splice(control.action === 'release' ? depth : depth + 1);
    }
    const rows = changesRows(sql) ? changesOf(result, effects.steps[at]?.total_row_count) : '';
    let summary = rows || (result.cols.length === 0 ? 'Done.' : '');
    if (begin === undefined && !isOutside) {
      begin = at + 1;
      summary = 'Began a transaction.';
    } else if (begin !== undefined && isOutside) {
      if (!committed) undo('Rolled back.', at);
      begin = undefined;
      summary = committed ? 'Committed the transaction.' : 'Rolled back the transaction.';
    } else if (committed && !isExplain(sql)) summary = `${rows} Committed.`.trim();
    else if (begin !== undefined) summary = remarkInTransaction(sql) ?? summary;
    steps.push({ line, result, summary, emptyPlan: emptyPlanOf(sql, result), isInVain: false });
  }
  undo(isUnknown ? 'It is unknown whether this was committed.' : 'Rolled back.', steps.length);
  return {
    steps,
    problem: problemOf(statements, report, begin !== undefined && !isUnknown),
    reminder: reminderOf(report),
    hasCommitted: statements.some(({ sql }, at) => effects.steps[at]?.committed && !isExplain(sql)),
    isUnknown,
  };
}

/**
 * A statement's own count leaves out what foreign keys, virtual tables and triggers have changed,
 * which is everything in a write to a view.
 */
function changesOf({ affected_row_count: own }: Result, total = own): string {
  if (total <= own) return `${counted(own, 'row')} changed.`;
  if (own === 0) return `${counted(total, 'row')} changed indirectly, such as by triggers.`;
  return `${counted(own, 'row')} changed, and ${number(total - own)} more indirectly.`;
}

function emptyPlanOf(sql: string, { rows }: Result): string | undefined {
  if (rows.length > 0 || !isExplain(sql)) return undefined;
  const reason = skipExplain(sql).is('DELETE')
    ? 'SQLite would delete all rows at once'
    : 'this statement searches no table';
  return `There is no query plan, because ${reason}. The statement was not run.`;
}

/** The server counts an explained PRAGMA as a write, because SQLite applies some while compiling. */
function isExplain(sql: string): boolean {
  return leadingTokens(sql, 1)[0] === 'EXPLAIN';
}

/** Explains a statement for which "Done" would hide that nothing happened. */
function remarkInTransaction(sql: string): string | undefined {
  const pragma = pragmaOf(sql);
  const isIgnored =
    pragma?.argument !== undefined && pragmaTraits(pragma.name).setBefore === 'transaction';
  return isIgnored ? 'This has no effect inside a transaction.' : undefined;
}

/** Describes where a script failed, and what became of the failed statement and its transaction. */
function problemOf(
  statements: readonly PlacedStatement[],
  { effects, error, results: { length: failed } }: Report,
  isRolledBack: boolean,
): string | undefined {
  if (error === undefined)
    return isRolledBack ? 'COMMIT is missing, so the open transaction was rolled back.' : undefined;
  const { committed, error_offset: offset, kept_row_count: kept = 0 } = effects.steps[failed] ?? {};
  const rest = committed
    ? ` Whatever SQLite kept of this statement was committed: ${counted(kept, 'row')}, not counting changes by triggers.`
    : '';
  const line = lineAt(statements[failed] as PlacedStatement, offset);
  if (statements.length === 1) return `Line ${line}: ${error.message}.${rest}`;
  const location = `Statement ${failed + 1} of ${statements.length}, line ${line}`;
  const rolledBack = isRolledBack ? ', and its open transaction was rolled back' : '';
  return `${location}: ${error.message}.${rest} The script stopped there${rolledBack}.`;
}

/** Returns the editor's line for a byte offset in a statement. */
function lineAt({ line, sql }: PlacedStatement, offset = 0): number {
  const before = new TextEncoder().encode(sql).subarray(0, offset);
  return line + before.filter((byte) => byte === lineFeed).length;
}

function reminderOf({
  effects: { has_temporary: hasTemporary, settings },
}: Report): string | undefined {
  const pragmas = settings.map((sql) => `\`${sql.replace(/;\s*$/, '')}\``);
  const ended = [...pragmas, ...(hasTemporary ? ['the temporary tables'] : [])];
  if (ended.length === 0) return undefined;
  const list = new Intl.ListFormat('en').format(ended);
  return `Each run has its own connection, so ${list} lasted only for this run. Statements that depend on that must be part of the same run.`;
}
