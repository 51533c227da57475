import { UsageError } from '../base/errors.ts';
import type { SharedSettings } from '../observe/shared-settings.ts';
import type { ExtensionStatus } from '../observe/status.ts';
import type { Config } from '../settings/config.ts';
import { tryForeignCode } from '../sql-loader/create-sql-thread.ts';
import { type CompiledEngine, compileEngine } from '../sql-loader/engine-loader.ts';
import type { Trial } from '../sql-loader/sql-worker.ts';

/** The code that an operator has chosen with `--engine` and `--extension`. */
export interface LoadedSql {
  /** The engine of the SQL threads. */
  readonly engine: CompiledEngine;
  readonly trial: Trial;
  /** How long an SQL thread may take to load the code. */
  readonly loadTimeoutMs: number;
  /** How long a timer may run, so that a statement that waits for its thread still has time. */
  readonly timerMs: number;
}

/** The trial may take as long as a statement, but at least this long. */
const minTrialMs = 20_000;
/** SQL threads have a low priority, so they may take this many times as long as the trial did. */
const slowdown = 10;

/**
 * Tries out that code, if there is any. Call this before the server touches its data directory or contacts its cluster,
 * so that a mistake in it has no consequences.
 * @throws UsageError
 */
export async function loadSql(config: Config): Promise<LoadedSql | undefined> {
  const { engine, extensions = [], statementTimeout } = config;
  if (engine === 'wa-sqlite' && extensions.length > 0) {
    throw new UsageError(
      '--extension does not work with --engine wa-sqlite: choose another engine',
    );
  }
  const isAlwaysThere = engine === 'sqlite-wasm' || engine === 'wa-sqlite';
  if (isAlwaysThere && extensions.length === 0) return undefined;
  const compiled = compileEngine(engine);
  const timeoutMs = statementTimeout || minTrialMs;
  const startedAt = performance.now();
  const trial = await tryForeignCode(compiled, extensions, Math.max(timeoutMs, minTrialMs));
  const trialMs = performance.now() - startedAt;
  const timerMs = Math.min(timeoutMs, minTrialMs) / 2;
  const loadTimeoutMs = Math.max(timerMs, slowdown * trialMs);
  return { engine: compiled, trial, loadTimeoutMs, timerMs };
}

export function extensionStatuses({ trial: { modules } }: LoadedSql): ExtensionStatus[] {
  return modules.map(({ digest, name, outline }) => {
    const names = (isCollation: boolean): string[] => [
      ...new Set(
        outline
          .filter(({ kind }) => (kind === 'collation') === isCollation)
          .map((one) => String(one.name)),
      ),
    ];
    return { name, digest, functions: names(false), collations: names(true) };
  });
}

/**
 * Returns what the members compare in place of the two flags' values: the content of the files,
 * wherever they are. Collations usually rely on `Intl`, whose order changes with the ICU library.
 */
export function sharedSql(loaded: LoadedSql | undefined): SharedSettings {
  const modules = loaded?.trial.modules ?? [];
  const hasCollations = modules.some(({ outline }) =>
    outline.some((one) => one.kind === 'collation'),
  );
  return {
    '--extension':
      modules.map(({ digest, name }) => `${name} (${digest})`).join(' and ') || 'not set',
    ...(loaded?.trial.foreign.isOtherBuild && { '--engine': loaded.engine.label }),
    ...(hasCollations && { 'ICU version': process.versions.icu ?? 'none' }),
  };
}
