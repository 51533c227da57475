import { pragmaTraits } from '../../base/sql-pragmas.ts';
import { emulatedPragmas, emulatedRow, schemaNamed } from '../../sql/emulated-pragmas.ts';
import { sqlError } from '../../sql/own-sql.ts';
import type { TableFunction } from './table-functions.ts';

/** The estimated CPU cost of a call, in roughly nanoseconds. */
const work = 10_000;

/**
 * The table-valued functions of the emulated pragmas, such as `pragma_busy_timeout`. They take the
 * place of SQLite's, which has none for the write-ahead log.
 */
export const pragmaFunctions: readonly TableFunction[] = Object.entries(emulatedPragmas)
  .filter(([name]) => !name.startsWith('wal_'))
  .map(([name, { columns }]) => ({
    name: `pragma_${name}`,
    column: columns?.[0] ?? name,
    parameters: pragmaTraits(name).perDatabase ? ['schema'] : [],
    required: 0,
    argument: (call, index) => (call.isNull(index) ? null : call.text(index)),
    scan(args, call) {
      call.spend(work);
      const connection = call.connection();
      const given = String(args[0] ?? 'main');
      const schema = schemaNamed(connection, given);
      if (schema === undefined) throw sqlError(`unknown database '${given}'`);
      const row = emulatedRow(connection, name, schema);
      const values = row.map((value) => (typeof value === 'number' ? BigInt(value) : value));
      // In SQLite, the column `schema` of these functions is always NULL.
      return { rows: values.values(), hidden: [] };
    },
  }));
