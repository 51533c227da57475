import t from 'tap';
import { flags, offsets, sizes } from '../../src/sql/engines/private-structs.ts';
import { runOwn } from '../../src/sql/own-sql.ts';
import { scratchDatabase } from '../../src/sql/schema-queries.ts';
import { compileEngine, loadEngine } from '../../src/sql-loader/engine-loader.ts';
import { latin1At } from '../../src/vfs/files/linear-memory.ts';
import { noFullEngine } from '../support/engines.ts';

const options = { skip: noFullEngine };

function flattened(table: object, prefix = ''): [string, number][] {
  return Object.entries(table).flatMap(([key, value]) =>
    typeof value === 'number' ? [[prefix + key, value]] : flattened(value, `${prefix}${key}.`),
  );
}

t.test("every private offset, size and flag is the compiler's", options, async (t) => {
  const { module } = compileEngine('sqlite-full');
  const memory = new WebAssembly.Memory({ initial: 256, maximum: 256 });
  const imports = {};
  for (const { kind, module: from, name } of WebAssembly.Module.imports(module)) {
    imports[from] = { ...imports[from], [name]: kind === 'memory' ? memory : () => 0 };
  }
  const { exports } = new WebAssembly.Instance(module, imports);
  exports.__wasm_call_ctors();
  const text = latin1At(new Uint8Array(memory.buffer), exports.dqlited_private_structs());
  const lines = text.trim().split('\n');
  const compiled = lines.map((line) => line.split(' ')).map(([name, value]) => [name, +value]);
  t.strictSame(
    Object.fromEntries(flattened({ offsets, sizes, flags })),
    Object.fromEntries(compiled),
  );
});

t.test('so are those of the default engine, which has the same source', options, async (t) => {
  const [usual, full] = ['sqlite-wasm', 'sqlite-full'].map((name) => {
    const connection = loadEngine(name)().connect(scratchDatabase());
    const column = (sql) => runOwn(connection, sql).map(([value]) => value);
    const all = column('PRAGMA compile_options').filter((one) => !one.startsWith('COMPILER='));
    return { source: column('SELECT sqlite_source_id()'), all };
  });
  t.strictSame(full.source, usual.source);
  const only = (one, other) => one.all.filter((option) => !other.all.includes(option));
  t.strictSame(only(full, usual), [
    'ENABLE_FTS3',
    'ENABLE_FTS3_PARENTHESIS',
    'ENABLE_FTS4',
    'ENABLE_GEOPOLY',
    'HAVE_ISNAN',
  ]);
  t.strictSame(only(usual, full), ['ENABLE_SESSION'], 'which SQL cannot reach');
});
