import { finish } from '../base/finish.ts';
import { DatabaseFile } from '../changes/diff/database-file.ts';
import { DamagedDatabaseError } from '../changes/diff/pages.ts';
import { readSchema, type SchemaEntry } from '../changes/diff/schema.ts';
import { noQueries } from '../changes/diff/table-definition.ts';
import { peekAt } from '../replica/freed-pages.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Version } from '../vfs/versions/version.ts';

/** Reads a schema from the pages, without an SQL connection. Returns undefined if it is damaged. */
export function storedSchemaOf(database: Database, version: Version): SchemaEntry[] | undefined {
  if (database.closed || version.pageCount === 0) return [];
  const copyPages = ([number = 0]: readonly number[], target: Uint8Array): undefined => {
    const page = peekAt(database, number, version);
    if (page === undefined) throw new DamagedDatabaseError(`it has no page ${number}`);
    target.set(page);
  };
  try {
    const pages = { version: version.number, pageCount: version.pageCount, copyPages };
    return finish(readSchema(finish(DatabaseFile.open(pages)), noQueries));
  } catch (error) {
    if (error instanceof DamagedDatabaseError) return undefined;
    throw error;
  }
}
