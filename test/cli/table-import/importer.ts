import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { isExpected } from '../../../src/base/errors.ts';
import { importTable } from '../../../src/cli/table-import/import-table.ts';
import { DatabaseConnection } from '../../../src/client/database-connection.ts';
import { Connection } from '../../../src/wire/connection.ts';
import { bufferedText } from '../../support/buffered-text.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { sharedDaemon } from '../../support/shared-servers.ts';

/** Opens a connection that imports into table `t` of the shared server's database `app`. */
export async function importerFor(t) {
  const directory = await temporaryDirectory(t);
  const { address } = await sharedDaemon();
  const connection = await DatabaseConnection.open(await Connection.open(address), 'app');
  t.teardown(() => connection.close());
  const path = join(directory, 'file');
  const exec = (sql, values = []) => connection.exec(sql, values);
  const select = async (sql) => {
    const all = [];
    for await (const { rows } of connection.query(sql, [])) {
      all.push(...rows.map((row) => row.map((cell) => cell.value ?? null)));
    }
    return all;
  };
  /** Runs an import. Returns its output or error, and the table's column names and rows. */
  const load = async (content, options = {}, schema = '') => {
    writeFileSync(path, content);
    const [out, err] = [new PassThrough(), new PassThrough()];
    const terminal = { in: Readable.from([]), out, err, environment: {} };
    await exec(`DROP TABLE IF EXISTS t; ${schema}`);
    try {
      await importTable(terminal, path, { table: 't', ...options }, connection, undefined);
    } catch (error) {
      if (!isExpected(error)) throw error;
      return { error: error.message };
    }
    const names = (await select("SELECT name FROM pragma_table_info('t')")).flat();
    const rows = names.length === 0 ? [] : await select('SELECT * FROM t');
    return { said: bufferedText(err), printed: bufferedText(out), names, rows };
  };
  return { address, exec, load, path, select };
}
