import { createHash, randomFillSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { UsageError } from '../../base/errors.ts';
import type { Engine } from '../../sql/engine.ts';
import type { SqliteBuild } from '../../sql/engines/build.ts';
import type { EngineHost } from '../../sql/engines/host.ts';
import type { EngineLimits } from '../../sql/engines/limits.ts';
import { instantiateSqliteWasm } from '../../sql/engines/sqlite-wasm.ts';
import { instantiateWaSqlite } from '../../sql/engines/wa-sqlite.ts';
import { WasmEngine } from '../../sql/engines/wasm-engine.ts';
import { extensions } from '../../sql-extensions/extensions.ts';
import { fingerprintOf } from '../../statistics/normalize/fingerprint.ts';
import { undoRecorder as recorder } from '../../undo/recording/recorder.ts';
import { localZone } from '../process/local-zone.ts';
import { wallClockMs } from '../process/wall-clock.ts';

/** The available builds of SQLite. */
export const engineNames = ['sqlite-wasm', 'wa-sqlite'] as const;
export type EngineName = (typeof engineNames)[number];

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
  readonly module: WebAssembly.Module;
  /** The JavaScript glue code of wa-sqlite. Undefined for the official build. */
  readonly glue: string | undefined;
}

/**
 * Reads and compiles a SQLite build.
 * @throws UsageError if the package is not installed
 */
export function compileEngine(name: EngineName): CompiledEngine {
  if (name === 'sqlite-wasm') {
    // When running from source, sqlite3.wasm is loaded from its npm package. dqlited's build copies
    // it next to the compiled program.
    const directory = import.meta.url.endsWith('.ts') ? '@sqlite.org/sqlite-wasm' : '.';
    return { module: compile(`${directory}/sqlite3.wasm`), glue: undefined };
  }
  const directory = '@journeyapps/wa-sqlite/dist';
  const glue = installed(`${directory}/wa-sqlite.mjs`).toString();
  return { module: compile(`${directory}/wa-sqlite.wasm`), glue };
}

/**
 * Returns a factory for SQLite engines. Each call creates a new WebAssembly instance, so a failed
 * engine can be replaced. The extensions and undo's recorder are attached here, so that all threads
 * accept the same SQL and log the same notes.
 *
 * @param openScratchFile creates a file for temporary data that does not fit in memory. If
 * undefined, all temporary data stays in memory
 * @throws UsageError if the package of the SQLite build is not installed
 */
export function loadEngine(
  engine: EngineName | CompiledEngine,
  limits: Partial<EngineLimits> = {},
  openScratchFile?: EngineHost['openScratchFile'],
  onQuotedString?: EngineHost['onQuotedString'],
): () => Engine {
  const { module, glue } = typeof engine === 'string' ? compileEngine(engine) : engine;
  const whole = { ...host, openScratchFile, zoneOffsetSeconds: localZone() };
  const instantiate = (): SqliteBuild =>
    glue === undefined
      ? instantiateSqliteWasm(module, { ...whole, onQuotedString })
      : instantiateWaSqlite(module, glue, whole);
  return () =>
    new WasmEngine(instantiate(), { host: whole, limits, extensions, fingerprintOf, recorder });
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
