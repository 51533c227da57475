import t from 'tap';
import { Failure } from '../../src/base/errors.ts';
import { walkerLayouts } from '../../src/sql/engines/compile-hooks.ts';
import { instantiateSqliteWasm } from '../../src/sql/engines/sqlite-wasm.ts';
import { WasmEngine } from '../../src/sql/engines/wasm-engine.ts';
import { compileEngine } from '../../src/sql-loader/engine-loader.ts';

const { module } = compileEngine('sqlite-wasm');
const host = { wallClockMs: () => 0, randomBytes: () => {}, sha256: () => new Uint8Array(32) };

let builds = 0;

function failureOf(alter) {
  const original = instantiateSqliteWasm(module, host);
  // The places of the functions are cached by the build's name.
  const build = { ...original, name: `altered ${builds++}` };
  walkerLayouts[build.name] = walkerLayouts[original.name];
  try {
    return new WasmEngine(alter(build), { host }) && undefined;
  } catch (error) {
    if (error instanceof Failure) return error.message;
    throw error;
  } finally {
    delete walkerLayouts[build.name];
  }
}

/** Clears the flags in a function's descriptor, as if a new SQLite had moved them. */
function hide(build, name) {
  const constants = Buffer.from(build.memory.bytes.buffer, 0, 256 * 1024);
  for (let at = 32; at < constants.length; at += 4) {
    const pointer = constants.readUInt32LE(at);
    if (constants.toString('latin1', pointer, pointer + name.length + 1) === `${name}\0`) {
      constants[at - 26] &= 0x7f;
    }
  }
  return build;
}

t.test('an engine does not start if a function cannot be wrapped', async (t) => {
  t.equal(
    failureOf((build) => build),
    undefined,
  );
  for (const name of ['random', 'randomblob', 'like', 'json_set', 'json_patch']) {
    t.match(
      failureOf((build) => hide(build, name)),
      `its function ${name}() was not found`,
    );
  }
});

t.test('or if the wrappers could not read its arguments', async (t) => {
  const shifted = ({ api, ...build }) => ({
    ...build,
    api: { ...api, sqlite3_column_value: (...args) => api.sqlite3_column_value(...args) + 4 },
  });
  t.match(failureOf(shifted), 'its values have an unknown layout');
});

t.test('or if its compiler is unknown', async (t) => {
  t.match(
    failureOf((build) => ({ ...build, name: 'unknown' })),
    'its compiler has an unknown layout',
  );
});
