// SQLite can read a double-quoted name that matches no column as a string. Each connection either
// allows that or does not.

import { hasKeyword } from '../base/sql-kinds.ts';
import { isOn } from '../base/sql-pragmas.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { CoreConnection } from './engines/core.ts';

/** https://www.sqlite.org/c3ref/c_dbconfig_defensive.html */
const option = { inStatements: 1013, inDefinitions: 1014 } as const;

/** With this pragma, a client reads its connection's rule, or overrides it until it sets `default`. */
export const quotingPragma = 'double_quoted_strings';

/** Returns the rule that is in force. */
export function readsQuotedStrings({ allowsQuotedStrings, uses }: CoreConnection): boolean {
  const chosen = uses.settings.argument(quotingPragma, 'main') ?? 'default';
  return chosen === 'default' ? allowsQuotedStrings : isOn(chosen);
}

/** Tells SQLite the rule. A change makes it recompile each statement before its next run. */
export function applyQuotingRule(connection: CoreConnection): void {
  const { core, pointer } = connection;
  const value = Number(readsQuotedStrings(connection));
  if (!core.broken)
    for (const one of Object.values(option)) core.build.configure(pointer, one, value);
}

/**
 * Runs a VACUUM or an ALTER TABLE. Both parse the stored tables and indexes again, whose strings are
 * valid under either rule. A statement that defines an expression of its own gets no such exception.
 */
export function withStoredStrings<Result>(
  connection: CoreConnection,
  sql: Uint8Array,
  run: () => Result,
): Result {
  if (hasKeyword(sql, 'CHECK') || hasKeyword(sql, 'AS')) return run();
  connection.core.build.configure(connection.pointer, option.inDefinitions, 1);
  try {
    return run();
  } finally {
    applyQuotingRule(connection);
  }
}

/** Adds a remedy to SQLite's message about a double-quoted name that is not in the client's SQL. */
export function withQuotingAdvice({ database }: CoreConnection, message: string): string {
  if (!message.endsWith('should this be a string literal in single-quotes?')) return message;
  const command = `dqlited database set ${textOfName(database.name)} double-quoted-strings on`;
  return `${message} If a view or trigger has it, correct that, or run \`${command}\``;
}
