import { UsageError } from '../base/errors.ts';
import type { SharedSettings } from '../observe/shared-settings.ts';
import type { ExtensionStatus } from '../observe/status.ts';
import { type CompiledEngine, compileEngine } from '../runtime/sql-threads/engine-loader.ts';
import { type LoadedExtensions, loadExtensions } from '../runtime/sql-threads/extension-modules.ts';
import type { Config } from '../settings/config.ts';

/** The code that an operator has chosen with `--engine` and `--extension`. */
export interface LoadedSql extends LoadedExtensions {
  /** Undefined for an engine that every installation has, which `startSql` compiles later. */
  readonly engine: CompiledEngine | undefined;
}

/**
 * Loads that code. Call this before the server touches its data directory or contacts its cluster,
 * so that a mistake in it has no consequences.
 * @throws UsageError
 */
export async function loadSql({ engine, extensions = [] }: Config): Promise<LoadedSql> {
  if (engine === 'wa-sqlite' && extensions.length > 0) {
    throw new UsageError(
      '--extension does not work with --engine wa-sqlite: choose another engine',
    );
  }
  const isAlwaysThere = engine === 'sqlite-wasm' || engine === 'wa-sqlite';
  return {
    engine: isAlwaysThere ? undefined : compileEngine(engine),
    ...(await loadExtensions(extensions)),
  };
}

export function extensionStatuses({ modules }: LoadedSql): ExtensionStatus[] {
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
export function sharedSql({ definitions, engine, modules }: LoadedSql): SharedSettings {
  const hasCollations = definitions.some(({ kind }) => kind === 'collation');
  return {
    '--extension':
      modules.map(({ digest, name }) => `${name} (${digest})`).join(' and ') || 'not set',
    ...(engine && { '--engine': engine.label }),
    ...(hasCollations && { 'ICU version': process.versions.icu ?? 'none' }),
  };
}
