import { DqliteError } from '../base/errors.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import type { CoreConnection, Doing, SqliteCore } from './engines/core.ts';

/** Says what may be nested too deeply: SQLite handles these by recursion and without a limit. */
const whatNests =
  'views, triggers, foreign keys, subqueries or expressions would exhaust the stack';
const whatExpands = 'its views, table expressions or generated columns expand to millions of terms';

/** Whether the compilation of a statement has used up its `CompileBudget`. */
export function expandsTooMuch(error: unknown): boolean {
  return error instanceof DqliteError && error.message.endsWith(whatExpands);
}

/**
 * The error for SQLite's `code` when a limit of this server is the reason: it names the limit. Undefined: SQLite has another
 * reason.
 */
export function limitError(
  { core, file }: CoreConnection,
  code: number,
  doing: Doing,
): DqliteError | undefined {
  switch (code) {
    case resultCode.noMemory: {
      const refusal = core.compileBudget.takeRefusal();
      if (refusal === 'stopped') return DqliteError.of('interrupted');
      if (refusal === 'exhausted') return DqliteError.of('tooDeep', whatExpands);
      return core.build.stackGuard.takeRefusal()
        ? DqliteError.of('tooDeep', whatNests)
        : outOfMemory(core);
    }
    case resultCode.full: {
      const refusal = file.takeRefusal() ?? core.vfs.temporarySpace.takeRefusal();
      return refusal && DqliteError.of(refusal);
    }
    case resultCode.tooBig:
      return DqliteError.of(doing === 'compile' ? 'statementTooLong' : 'valueTooLarge');
    default:
      return undefined;
  }
}

/** SQLite got no memory. */
export function outOfMemory({ vfs }: SqliteCore): DqliteError {
  return DqliteError.of(vfs.temporarySpace.takeRefusal() ?? 'engineFull');
}

/** SQLITE_RANGE with SQLite's message. */
export function outOfRange(): DqliteError {
  return DqliteError.fromSqlite(resultCode.range, 'column index out of range');
}
