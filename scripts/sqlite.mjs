/**
 * `npm run sqlite` builds the engine `sqlite-full` in sqlite-full/, and prints the file's path.
 * `npm run sqlite -- --with EXTENSION.c --out FILE.wasm` builds a copy that also has the given
 * extensions. `--with` is repeatable, and also takes an extension's further source files.
 * `-I DIRECTORY` and `-D NAME[=VALUE]` apply to those files, as they do in a C compiler.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { buildSqlite } from './build/sqlite-full.mjs';

try {
  const list = { type: 'string', multiple: true, default: [] };
  const { values } = parseArgs({
    options: {
      with: list,
      include: { ...list, short: 'I' },
      define: { ...list, short: 'D' },
      out: { type: 'string' },
    },
  });
  if (values.with.length > 0 && values.out === undefined) {
    throw new Error('--with needs --out FILE.wasm');
  }
  if (values.out?.endsWith('.wasm') === false) throw new Error('--out must end with .wasm');
  // biome-ignore lint/style/noProcessEnv: npm runs scripts in the checkout, not the user's directory
  const fromUser = (path) => resolve(process.env.INIT_CWD ?? '.', path);
  const out = values.out === undefined ? undefined : fromUser(values.out);
  const flags = [
    ...values.include.map((directory) => `-I${fromUser(directory)}`),
    ...values.define.map((definition) => `-D${definition}`),
  ];
  process.stdout.write(`${buildSqlite({ extensions: values.with.map(fromUser), flags, out })}\n`);
} catch (error) {
  process.stderr.write(`dqlited: SQLite cannot be built: ${error.message}\n`);
  process.exitCode = 1;
}
