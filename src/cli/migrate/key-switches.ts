import { internalHint } from '../../base/sql-hints.ts';
import { pragmaOf } from '../../base/sql-kinds.ts';
import { isOn, switchKeysPragma } from '../../base/sql-pragmas.ts';
import { effectsOf } from '../../client/internal.ts';
import { schemaChangeOf } from '../../sql/rebuild/schema-log.ts';
import type { Statement } from '../sql/script-reader.ts';

type Keys = 'default' | 'on' | 'off';

/**
 * Returns a file's statements as they run inside its transaction, where SQLite would ignore
 * `PRAGMA foreign_keys`. Each such pragma takes effect where it stands, and foreign keys are off for
 * each DROP TABLE, because nothing in one file shows whether a later one brings the table back.
 */
export async function* withKeySwitches(
  parts: AsyncIterable<readonly Statement[]> | Iterable<readonly Statement[]>,
): AsyncGenerator<Statement[]> {
  let keys: Keys = 'default';
  const expand = (statement: Statement): Statement | Statement[] => {
    const { effects, line, sql } = statement;
    if (effects.changesRows) return statement;
    if (schemaChangeOf(sql)?.action === 'drop')
      return [switchTo('off', line), statement, switchTo(keys, line)];
    const pragma = pragmaOf(sql);
    if (pragma?.name !== 'foreign_keys' || pragma.argument === undefined) return statement;
    keys = isOn(pragma.argument) ? 'on' : 'off';
    return switchTo(keys, line);
  };
  yield [switchTo(keys, 1)];
  for await (const statements of parts) yield statements.flatMap(expand);
}

function switchTo(keys: Keys, line: number): Statement {
  const sql = Buffer.from(`${internalHint}PRAGMA ${switchKeysPragma}='${keys}';`);
  return { sql, effects: effectsOf(sql), line, row: undefined };
}
