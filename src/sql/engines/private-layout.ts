import { pageBytes } from '../../protocol/commands.ts';
import { latin1At } from '../../vfs/files/linear-memory.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import { scratchDatabase } from '../schema-queries.ts';
import type { CoreConnection, SqliteCore } from './core.ts';
import {
  findAttach,
  findFunctions,
  type PrivateLayout,
  unsupportedBuild,
} from './function-locations.ts';
import { moduleLayout } from './raw-pages-hook.ts';
import { layoutProbe, strideOfValues } from './value-layout.ts';

/** All instances of a build have the same layout, so only the first is probed. */
const layouts = new Map<string, PrivateLayout>();

/**
 * Verifies the private structures of SQLite that this server reads. Call this before the instance
 * opens any connection.
 * @throws Failure if this build of SQLite differs, since it cannot be run safely
 */
export function privateLayoutOf(core: SqliteCore): PrivateLayout {
  const { build } = core;
  const known = layouts.get(build.name);
  if (known !== undefined) return known;
  const connection = core.open(scratchDatabase());
  const [stride = 0] = rowsOf(connection, layoutProbe, (row) => strideOfValues(build, row));
  if (stride === 0) throw unsupportedBuild('its values have an unknown layout');
  const names = rowsOf(connection, 'PRAGMA function_list', (row) =>
    latin1At(build.memory.bytes, build.api.sqlite3_column_text(row, 0)),
  );
  const locations = findFunctions(build, connection.pointer, new Set(names));
  const rawModule = findRawModule(connection);
  const layout = { stride, locations, attachIndex: findAttach(build), rawModule };
  connection.holds('SELECT 1 FROM sqlite_schema');
  if (!connection.schemas.hasKnownLayout)
    throw unsupportedBuild('its schema has an unknown layout');
  if (!hasKnownPager(connection)) throw unsupportedBuild('its pager has an unknown layout');
  connection.close();
  layouts.set(build.name, layout);
  return layout;
}

function hasKnownPager(connection: CoreConnection): boolean {
  const maxPageCount = 1_234_567;
  connection.holds(`PRAGMA max_page_count=${maxPageCount}`);
  const [main] = connection.schemas.pagers;
  return (
    main?.maxPageCount === maxPageCount && main.pageBytes === pageBytes && main.pageCount === 1
  );
}

/** EXPLAIN shows the address of a `sqlite3_vtab`, whose first field points to its module. */
function findRawModule(connection: CoreConnection): number | undefined {
  const { api, memory, table } = connection.core.build;
  const textsOf = (sql: string, column: number): string[] =>
    rowsOf(connection, sql, (row) => latin1At(memory.bytes, api.sqlite3_column_text(row, column)));
  if (!textsOf('PRAGMA module_list', 0).includes('sqlite_dbpage')) return undefined;
  const operands = textsOf('EXPLAIN SELECT data FROM sqlite_dbpage', 5);
  const address = /\bvtab:([\dA-F]+)/.exec(operands.join())?.[1];
  const module = address === undefined ? 0 : memory.readUint32(Number.parseInt(address, 16));
  const index = module && memory.readUint32(module + moduleLayout.xColumnAt);
  if (index < table.length && table.get(index)?.length === 3) return module;
  throw unsupportedBuild('its sqlite_dbpage was not found');
}

function rowsOf<Row>(
  connection: CoreConnection,
  text: string,
  read: (statement: number) => Row,
): Row[] {
  const { core, pointer } = connection;
  const sql = Buffer.from(text);
  const statement = core.prepare(pointer, core.text.place(sql, 0), sql.length + 1);
  if (statement <= 0) throw connection.failure('compile');
  const rows: Row[] = [];
  while (core.step(statement) === resultCode.row) rows.push(read(statement));
  core.finalize(statement);
  return rows;
}
