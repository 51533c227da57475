import { DqliteError, isCorruptionCode } from '../base/errors.ts';
import { textOfName } from '../protocol/kinds.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import type { CoreConnection, FailurePhase, SqliteCore } from './engines/core.ts';

/**
 * The part of the "nested too deeply" error message that lists the possible causes. SQLite
 * processes these constructs recursively, with no depth limit of its own.
 */
const whatNests =
  'views, triggers, foreign keys, subqueries or expressions would exhaust the stack';
const whatExpands = 'its views, table expressions or generated columns expand to millions of terms';

/** Returns true if the error means that compilation exhausted its `CompileBudget`. */
export function expandsTooMuch(error: unknown): boolean {
  return error instanceof DqliteError && error.message.endsWith(whatExpands);
}

/**
 * If one of this server's limits caused SQLite's result `code`, returns an error that names the
 * limit. Otherwise returns undefined.
 */
export function limitError(
  { confinement, core, file }: CoreConnection,
  code: number,
  doing: FailurePhase,
): DqliteError | undefined {
  // The budget ends a compilation through the allocator, the authorizer or the progress handler.
  const overBudget = core.compileBudget.takeRefusal();
  if (doing === 'compile' || code === resultCode.noMemory) {
    if (overBudget === 'stopped') return DqliteError.of('interrupted');
    if (overBudget === 'exhausted') return DqliteError.of('tooDeep', whatExpands);
    if (overBudget === 'tooDeep') return DqliteError.of('tooDeep', whatNests);
  }
  switch (code) {
    case resultCode.noMemory: {
      if (confinement.hasStopped) return DqliteError.of('interrupted');
      return core.build.stackGuard.takeRefusal()
        ? DqliteError.of('tooDeep', whatNests)
        : outOfMemory(core);
    }
    case resultCode.full: {
      const refusal = file.takeRefusal() ?? core.vfs.temporarySpace.takeRefusal();
      return typeof refusal === 'string' ? DqliteError.of(refusal) : refusal;
    }
    case resultCode.tooBig:
      return DqliteError.of(doing === 'compile' ? 'statementTooLong' : 'valueTooLarge');
    default:
      return undefined;
  }
}

/** If SQLite's error means that the database is corrupt, returns an error that names the database. */
export function corruptionError(
  { database }: CoreConnection,
  code: number,
  message: string,
): DqliteError | undefined {
  const name = textOfName(database.name);
  if (isCorruptionCode(code)) return DqliteError.corruption(name, message, code);
  // SQLite has no specific code for an invalid schema format number in the header.
  const isBadFormat = code === resultCode.error && message === 'unsupported file format';
  return isBadFormat ? DqliteError.corruption(name, message) : undefined;
}

/** Returns the error for `SqliteCore.isSchemaEndless`. */
export function endlessSchema({ database }: CoreConnection): DqliteError {
  const finding = 'malformed database schema - it has more rows than the file can hold';
  return DqliteError.corruption(textOfName(database.name), finding);
}

/** Returns the error for a failed allocation in SQLite. */
export function outOfMemory({ vfs }: SqliteCore): DqliteError {
  return DqliteError.of(vfs.temporarySpace.takeRefusal() ?? 'engineFull');
}

/** Returns an SQLITE_RANGE error with the same message that SQLite uses. */
export function outOfRange(): DqliteError {
  return DqliteError.fromSqlite(resultCode.range, 'column index out of range');
}
