// SQLite can read a double-quoted name that matches no column as a string. Each connection either
// allows that or does not.

import { textOfName } from '../protocol/kinds.ts';
import type { CoreConnection } from './engines/core.ts';

/** https://www.sqlite.org/c3ref/c_dbconfig_defensive.html */
const option = { inStatements: 1013, inDefinitions: 1014 } as const;

/** Sets the rule. SQLite then recompiles each of the connection's statements before its next run. */
export function allowQuotedStrings({ core, pointer }: CoreConnection, isAllowed: boolean): void {
  if (core.broken) return;
  for (const one of Object.values(option)) core.build.configure(pointer, one, Number(isAllowed));
}

/**
 * Runs a VACUUM or an ALTER TABLE on a connection that allows no such strings. Both parse the stored
 * tables and indexes again, whose strings remain valid everywhere else.
 */
export function withStoredStrings<Result>(
  { core, pointer }: CoreConnection,
  run: () => Result,
): Result {
  core.build.configure(pointer, option.inDefinitions, 1);
  try {
    return run();
  } finally {
    if (!core.broken) core.build.configure(pointer, option.inDefinitions, 0);
  }
}

/** Adds a remedy to SQLite's message about a double-quoted name that is not in the client's SQL. */
export function withQuotingAdvice({ database }: CoreConnection, message: string): string {
  if (!message.endsWith('should this be a string literal in single-quotes?')) return message;
  const command = `dqlited database set ${textOfName(database.name)} double-quoted-strings on`;
  return `${message} If a view or trigger has it, correct that, or run \`${command}\``;
}
