import { leadingTokens } from '../base/sql-kinds.ts';
import type { SqlExtensions } from '../sql/engines/core.ts';
import { alterColumn } from './alter-column.ts';
import { columnChangeOf } from './alter-column-syntax.ts';
import { AddedFunctions } from './functions/added-functions.ts';
import { createVectorIndex } from './vector-index.ts';

/** The SQL that libSQL has and SQLite lacks: functions, vector indexes and ALTER COLUMN. */
export const extensions: SqlExtensions = {
  functions: (core) => core.build.extensions && new AddedFunctions(core, core.build.extensions),

  override(connection, sql, offset, tail) {
    if (!connection.uses.namesVectorIndex) return undefined;
    if (leadingTokens(sql, 2, offset).join() !== 'CREATE,INDEX') return undefined;
    return { tail, run: (text) => createVectorIndex(connection, text.toString()) };
  },

  parse(connection, sql, offset) {
    const change = columnChangeOf(sql, offset);
    return change && { tail: change.tail, run: () => alterColumn(connection, change) };
  },
};
