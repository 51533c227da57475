/**
 * Compiles SQLite, sqlite-vec and users' extensions to one WebAssembly module. The same sources and
 * tools give the same bytes in any directory.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../..', import.meta.url));
const home = join(root, 'sqlite-full');
const cache = join(root, 'node_modules/.cache/dqlited-sqlite');

const compiler = 'clang-19';
const linker = 'wasm-ld-19';
const target = '--target=wasm32-wasi';
const libcNotice = '/usr/share/doc/wasi-libc/copyright';

const defines = (prefix, names) => names.split(/\s+/).map((name) => `-D${prefix}${name}`);

/** The options of sqlite.org's build, as `PRAGMA compile_options` lists them, and three modules. */
const sqliteFlags = [
  ...defines(
    'SQLITE_',
    `DEFAULT_CACHE_SIZE=-16384 DEFAULT_PAGE_SIZE=8192 DQS=0 MAX_MMAP_SIZE=0 OMIT_DEPRECATED
    OMIT_LOAD_EXTENSION OMIT_SHARED_CACHE OMIT_UTF16 STRICT_SUBTYPE TEMP_STORE=2 THREADSAFE=0 USE_URI`,
  ),
  ...defines(
    'SQLITE_ENABLE_',
    `API_ARMOR BYTECODE_VTAB COLUMN_METADATA DBPAGE_VTAB DBSTAT_VTAB FTS5 MATH_FUNCTIONS
    OFFSET_SQL_FUNC PERCENTILE PREUPDATE_HOOK RTREE STMTVTAB UNKNOWN_SQL_FUNCTION`,
  ),
  ...defines('SQLITE_ENABLE_', 'FTS3 FTS3_PARENTHESIS FTS4 GEOPOLY'),
  ...defines('', 'SQLITE_OS_OTHER SQLITE_BYTEORDER=1234 HAVE_STDINT_H HAVE_ISNAN HAVE_LOCALTIME_R'),
  '-Dlocaltime_r=dqlited_localtime',
];

const vectorFlags = [...defines('SQLITE_VEC_', 'OMIT_FS ENABLE_AVX'), '-msimd128'];

/** With SQLITE_CORE, sqlite3ext.h makes an extension call SQLite directly. */
const commonFlags = [
  target,
  '-O2',
  '-mbulk-memory',
  '-mnontrapping-fptoint',
  '-DNDEBUG',
  '-DSQLITE_CORE',
];

/**
 * The stack comes first in memory, so that an overflow traps instead of overwriting data. It is
 * larger than that of sqlite.org's build, as src/sql/engines/stack-guard.ts expects.
 */
const linkerFlags = [
  '--no-entry',
  '--import-memory',
  '--export-table',
  '--growable-table',
  '--stack-first',
  '-zstack-size=1048576',
  '--strip-all',
  '--export=__wasm_call_ctors',
];

/** Returns the names of the Debian packages, and of other tools, that the build needs and lacks. */
export function missingTools() {
  const output = (program, ...args) => {
    const { status, stdout } = spawnSync(program, args, { encoding: 'utf8' });
    return status === 0 ? stdout.trim() : '';
  };
  const runtime = output(compiler, target, '-print-libgcc-file-name');
  const found = {
    cargo: output('cargo', '--version') !== '',
    'clang-19': runtime !== '',
    'lld-19': output(linker, '--version') !== '',
    'wasi-libc': existsSync('/usr/lib/wasm32-wasi/libc.a'),
    'libclang-rt-19-dev-wasm32': existsSync(runtime),
  };
  return Object.keys(found).filter((name) => !found[name]);
}

/**
 * Builds the module, and returns its path.
 * @param {{ extensions?: string[], flags?: string[], out?: string }} options the paths of further C
 * files, the compiler's flags for them, and the path of the result. Without `out`, the result is the
 * engine `sqlite-full`, with its notices beside it.
 * @throws Error with a message for the user
 */
export function buildSqlite({ extensions = [], flags: userFlags = [], out } = {}) {
  const missing = missingTools();
  if (missing.length > 0) throw new Error(`install ${missing.join(', ')}`);
  const absent = extensions.find((path) => !existsSync(path));
  if (absent !== undefined) throw new Error(`there is no ${absent}`);
  const crates = crateDirectories();
  const headers = join(crates['libsqlite3-sys'], 'sqlite3');
  const vectors = crates['sqlite-vec'];
  const scratch = mkdtempSync(join(tmpdir(), 'dqlited-sqlite-'));
  try {
    // The users' files come first, so that a mistake in one is reported without delay.
    const added = extensions.map((path, i) =>
      compileExtension(path, i, [`-I${headers}`, ...userFlags], scratch),
    );
    const entries = added.flatMap(({ entry }, i) =>
      entry === undefined ? [] : `EXTENSION(${entry}, ${JSON.stringify(basename(extensions[i]))})`,
    );
    if (added.length > 0 && entries.length === 0) {
      throw new Error(`no entry point, such as sqlite3_extension_init, is in ${extensions}`);
    }
    const runtime = join(scratch, 'runtime.o');
    compile(
      join(home, 'runtime.c'),
      [`-I${headers}`, `-DEXTENSIONS=${entries.join(' ')}`],
      runtime,
    );
    const objects = [
      compileOnce(join(home, 'sqlite.c'), sqliteFlags, [headers]),
      compileOnce(join(vectors, 'sqlite-vec.c'), vectorFlags, [headers, join(home, 'include')]),
      runtime,
      ...added.map(({ object }) => object),
    ];
    const linked = join(scratch, 'sqlite.wasm');
    const flags = [...linkerFlags, ...apiExports(headers)].map((flag) => `-Wl,${flag}`);
    run(compiler, [target, '-nostartfiles', ...flags, ...objects, '-o', linked]);
    const result = out ?? join(home, 'sqlite-full.wasm');
    replace(result, readFileSync(linked));
    if (out === undefined) replace(join(home, 'LICENSES'), notices());
    return result;
  } finally {
    rmSync(scratch, { recursive: true });
  }
}

/** Downloads the pinned crates, which Cargo verifies, and returns their directories by name. */
function crateDirectories() {
  const manifest = `--manifest-path=${join(home, 'Cargo.toml')}`;
  const report = run('cargo', ['metadata', '--quiet', '--locked', '--format-version=1', manifest]);
  const { packages } = JSON.parse(report);
  return Object.fromEntries(packages.map((one) => [one.name, dirname(one.manifest_path)]));
}

/** Exports all of SQLite's C API, so that the adapter can use more of it without a change here. */
function apiExports(headers) {
  const names = readFileSync(join(headers, 'sqlite3.h'), 'utf8').match(/\bsqlite3_\w+(?=\()/g);
  return [...new Set(names)].map((name) => `--export-if-defined=${name}`);
}

function compile(source, flags, object) {
  run(compiler, [...commonFlags, ...flags, '-c', source, '-o', object]);
}

/** Returns the path of a cached object file. The key covers every header, after preprocessing. */
function compileOnce(source, flags, directories) {
  const all = [...flags, '-w', ...directories.map((directory) => `-I${directory}`)];
  const key = createHash('sha256')
    .update(run(compiler, ['--version']))
    .update(JSON.stringify([commonFlags, flags]))
    .update(run(compiler, [...commonFlags, ...all, '-E', '-P', source]))
    .digest('hex');
  const object = join(cache, `${key}.o`);
  if (existsSync(object)) return object;
  process.stderr.write(`dqlited: compiling ${basename(source)}\n`);
  mkdirSync(cache, { recursive: true });
  compile(source, all, `${object}.${process.pid}`);
  renameSync(`${object}.${process.pid}`, object);
  return object;
}

/** Compiles a user's file, and returns the object file and the entry point, if it has one. */
function compileExtension(source, index, given, scratch) {
  const object = join(scratch, `${index}.o`);
  // Several extensions may use the generic name.
  const generic = `dqlited_extension_${index}`;
  const flags = [
    ...given,
    '-Dsqlite3_randomness=dqlited_randomness',
    ...['-include', join(home, 'entries.h'), '-finstrument-function-entry-bare'],
    `-DDQLITED_FILE=${JSON.stringify(basename(source))}`,
    `-ffile-prefix-map=${dirname(source)}=.`,
    `-Dsqlite3_extension_init=${generic}`,
  ];
  compile(source, flags, object);
  const alone = join(scratch, `${index}.wasm`);
  run(linker, ['--no-entry', '--export-all', '--allow-undefined', object, '-o', alone]);
  const exported = WebAssembly.Module.exports(new WebAssembly.Module(readFileSync(alone)));
  const names = exported.map(({ name }) => name);
  // SQLite tries the generic name, and then one that it derives from the file's name.
  const stem = basename(source).replace(/^lib|\..*|[^a-z]/gi, '');
  const standard = [generic, `sqlite3_${stem.toLowerCase()}_init`].find((n) => names.includes(n));
  const others = names.filter((name) => /^sqlite3_\w+_init$/.test(name));
  if (standard === undefined && others.length > 1) {
    throw new Error(`${source} has several entry points (${others}): name the file after one`);
  }
  return { object, entry: standard ?? others[0] };
}

function notices() {
  const parts = {
    SQLite: 'SQLite is in the public domain.',
    'sqlite-vec':
      'By Alex Garcia. Used under the Apache License 2.0, whose text is in the license of dqlited.',
    'wasi-libc': readFileSync(libcNotice, 'utf8').trim(),
  };
  return Object.entries(parts)
    .map(([name, text]) => `${name}\n\n${text}\n`)
    .join(`\n${'-'.repeat(80)}\n\n`);
}

/** Replaces a file atomically, because a server may be starting from it. */
function replace(path, content) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(`${path}.${process.pid}`, content);
  renameSync(`${path}.${process.pid}`, path);
}

/** Runs a tool, and returns its output. Its own messages go to stderr. */
function run(program, args) {
  const options = { encoding: 'utf8', maxBuffer: 2 ** 26, stdio: ['ignore', 'pipe', 'inherit'] };
  const { status, stdout } = spawnSync(program, args, options);
  if (status !== 0) throw new Error(`${program} failed, see above`);
  return stdout;
}
