/**
 * `npm run sqlite` builds the engine `sqlite-full` in sqlite-full/, and prints the file's path.
 * `npm run sqlite -- --with EXTENSION.c --out FILE.wasm` builds a copy that also has the given
 * extensions. `--with` is repeatable, and also takes an extension's further source files.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { buildSqlite } from './build/sqlite-full.mjs';

try {
  const { values } = parseArgs({
    options: { with: { type: 'string', multiple: true, default: [] }, out: { type: 'string' } },
  });
  if (values.with.length > 0 && values.out === undefined) {
    throw new Error('--with needs --out FILE.wasm');
  }
  if (values.out?.endsWith('.wasm') === false) throw new Error('--out must end with .wasm');
  // biome-ignore lint/style/noProcessEnv: npm runs scripts in the checkout, not the user's directory
  const fromUser = (path) => resolve(process.env.INIT_CWD ?? '.', path);
  const out = values.out === undefined ? undefined : fromUser(values.out);
  process.stdout.write(`${buildSqlite({ extensions: values.with.map(fromUser), out })}\n`);
} catch (error) {
  process.stderr.write(`dqlited: SQLite cannot be built: ${error.message}\n`);
  process.exitCode = 1;
}
