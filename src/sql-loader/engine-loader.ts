import { createHash, randomFillSync } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename } from 'node:path';
import { UsageError } from '../base/errors.ts';
import { labelOf, needsFullEngine } from '../base/missing-sql.ts';
import { localZone } from '../runtime/process/local-zone.ts';
import { wallClockMs } from '../runtime/process/wall-clock.ts';
import type { Engine } from '../sql/engine.ts';
import type { SqliteBuild } from '../sql/engines/build.ts';
import type { CoreConnection, SqlExtensions } from '../sql/engines/core.ts';
import type { EngineHost } from '../sql/engines/host.ts';
import type { EngineLimits } from '../sql/engines/limits.ts';
import { instantiateSqliteWasm } from '../sql/engines/sqlite-wasm.ts';
import { instantiateWaSqlite } from '../sql/engines/wa-sqlite.ts';
import { WasmEngine } from '../sql/engines/wasm-engine.ts';
import { runOwn } from '../sql/own-sql.ts';
import { scratchDatabase } from '../sql/schema-queries.ts';
import { extensions } from '../sql-extensions/extensions.ts';
import { type CEntries, withCExtensions } from '../sql-extensions/foreign/c-extensions.ts';
import type { ForeignCode } from '../sql-extensions/foreign/foreign-names.ts';
import { withStandIns } from '../sql-extensions/foreign/stand-ins.ts';
import type { Definition } from '../sql-extensions/user/definitions.ts';
import { foreignNameOf, withDefinitions } from '../sql-extensions/user/user-functions.ts';
import { statementFingerprint } from '../statistics/normalize/fingerprint.ts';
import { undoRecorder as recorder } from '../undo/recording/recorder.ts';
import { shortDigest } from './extension-modules.ts';

/** The builds of SQLite that every installation has. */
export const engineNames = ['sqlite-wasm', 'wa-sqlite'] as const;
/** A value of `--engine`. */
export type EngineName = (typeof engineNames)[number] | 'sqlite-full' | `${string}.wasm`;

/** Where `npm run sqlite` puts the engine `sqlite-full`, relative to this file or to dist/js/. */
const fullEngineFile = (): URL => new URL('../../sqlite-full/sqlite-full.wasm', import.meta.url);

const host: EngineHost = {
  wallClockMs,
  randomBytes: (target) => {
    randomFillSync(target);
  },
  sha256: (pieces) => {
    const hash = createHash('sha256');
    for (const piece of pieces) hash.update(piece);
    return hash.digest();
  },
};

/**
 * A compiled SQLite build. It can be passed between threads, so it needs to be compiled only once.
 */
export interface CompiledEngine {
  /** The engine's name or, for a user's build, the name and digest of its file. */
  readonly label: string;
  readonly module: WebAssembly.Module;
  /** The JavaScript glue code of wa-sqlite. Undefined for the other builds. */
  readonly glue: string | undefined;
}

/**
 * Reads and compiles a SQLite build.
 * @throws UsageError if it is not installed, or is not a build of SQLite
 */
export function compileEngine(name: EngineName): CompiledEngine {
  if (name === 'sqlite-full') {
    if (hasFullEngine()) return compileOwn(name, readFileSync(fullEngineFile()));
    throw new UsageError(
      '--engine sqlite-full is not in this installation: build it with `npm run sqlite` in a checkout, or install a release package',
    );
  }
  if (name !== 'sqlite-wasm' && name !== 'wa-sqlite') return compileFile(name);
  if (name === 'sqlite-wasm') {
    // When running from source, sqlite3.wasm is loaded from its npm package. dqlited's build copies
    // it next to the compiled program.
    const directory = import.meta.url.endsWith('.ts') ? '@sqlite.org/sqlite-wasm' : '.';
    return { label: name, module: compile(`${directory}/sqlite3.wasm`), glue: undefined };
  }
  const directory = '@journeyapps/wa-sqlite/dist';
  const glue = installed(`${directory}/wa-sqlite.mjs`).toString();
  return { label: name, module: compile(`${directory}/wa-sqlite.wasm`), glue };
}

export function hasFullEngine(): boolean {
  return existsSync(fullEngineFile());
}

function compileFile(path: string): CompiledEngine {
  try {
    const bytes = readFileSync(path);
    return compileOwn(`${basename(path)} (${shortDigest(bytes)})`, bytes);
  } catch (error) {
    const [reason] = (error as Error).message.split(',');
    throw new UsageError(
      `--engine ${path} cannot be loaded (${reason}): build it with \`npm run sqlite -- --with EXTENSION.c --out FILE.wasm\``,
    );
  }
}

function compileOwn(label: string, bytes: Buffer): CompiledEngine {
  const module = new WebAssembly.Module(bytes);
  if (WebAssembly.Module.exports(module).some(({ name }) => name === 'dqlited_add_extensions')) {
    return { label, module, glue: undefined };
  }
  throw new Error('it is not a build of SQLite for this version of dqlited');
}

/**
 * Returns a factory for SQLite engines. Each call creates a new WebAssembly instance, so a failed
 * engine can be replaced. The extensions and undo's recorder are attached here, so that all threads
 * accept the same SQL and log the same notes.
 *
 * @param openScratchFile creates a file for temporary data that does not fit in memory. If
 * undefined, all temporary data stays in memory
 * @param added see `withForeignCode` and `withoutForeignCode`
 * @throws UsageError if the package of the SQLite build is not installed
 */
export function loadEngine(
  engine: EngineName | CompiledEngine,
  limits: Partial<EngineLimits> = {},
  openScratchFile?: EngineHost['openScratchFile'],
  added = withForeignCode([]),
): () => Engine {
  const { glue, label, module } = typeof engine === 'string' ? compileEngine(engine) : engine;
  const whole = { ...host, openScratchFile, zoneOffsetSeconds: localZone() };
  const instantiate = (): SqliteBuild =>
    glue === undefined
      ? instantiateSqliteWasm(module, whole, label)
      : instantiateWaSqlite(module, glue, whole);
  return () =>
    new WasmEngine(instantiate(), {
      host: whole,
      limits,
      extensions: added,
      statementFingerprint,
      recorder,
    });
}

/** The SQL of an SQL thread: ours, that of the build's C extensions, and the operator's JavaScript. */
export function withForeignCode(
  definitions: readonly Definition[],
  entries?: CEntries,
): SqlExtensions {
  return withDefinitions(withCExtensions(extensions, undefined, entries), definitions);
}

/** The SQL of a main thread, which must run the default engine if its SQL threads run foreign code. */
export function withoutForeignCode(foreign: ForeignCode | undefined): SqlExtensions {
  return foreign === undefined ? extensions : withStandIns(extensions, foreign);
}

/**
 * Runs the build's entry points, and returns what they and the definitions add to the default engine.
 * @throws DqliteError if an entry point fails
 */
export function describeForeignCode(
  engine: CompiledEngine,
  definitions: readonly Definition[],
): ForeignCode & { readonly build: string } {
  let inC: Pick<ForeignCode, 'names' | 'hasState'> = { names: [], hasState: false };
  const reporting = withCExtensions(extensions, (names, hasState) => {
    inC = { names, hasState };
  });
  const probe = loadEngine(engine, {}, undefined, reporting)();
  probe.connect(scratchDatabase()).close();
  const names = [...inC.names, ...definitions.map(foreignNameOf)];
  const labels = names.map(({ kind, name }) =>
    labelOf(kind === 'aggregate' || kind === 'window' ? 'function' : kind, name),
  );
  const plain = loadEngine(engine, {}, undefined, extensions)().connect(scratchDatabase());
  const own = runOwn(
    plain as CoreConnection,
    "SELECT 'function', name FROM pragma_function_list UNION SELECT 'collation', name FROM pragma_collation_list",
  );
  return {
    names,
    replaced: own
      .filter(([, name]) => !needsFullEngine(String(name)))
      .map(([kind, name]) => labelOf(String(kind), String(name)))
      .filter((label) => labels.includes(label)),
    isOtherBuild: engine.label !== 'sqlite-wasm',
    hasState: inC.hasState,
    build: probe.build,
  };
}

function compile(file: string): WebAssembly.Module {
  return new WebAssembly.Module(installed(file));
}

function installed(file: string): Buffer {
  try {
    return readFileSync(createRequire(import.meta.url).resolve(file));
  } catch (error) {
    throw new UsageError(`SQLite was not found (${file}): install dqlited again`, {
      cause: error,
    });
  }
}

/** Returns the build with the most virtual tables, which no stub can stand in for. */
export function richestEngine(): EngineName {
  return hasFullEngine() ? 'sqlite-full' : 'sqlite-wasm';
}
